rooms += {'proxy': {
  'sources': files('application_probe.cc', 'cookie.cc', 'passage.cc', 'positions.cc', 'proxy.cc', 'rewrite.cc',
    'upstream.cc'),
  'uses': ['http', 'node'],
  'precompiled': 'roles',
}}
