rooms += {'auth': {
  'sources': files('token.cc', 'token_ledger.cc'),
  'uses': ['tls'],
}}
