rooms += {'proxy': {
  'sources': files('application_probe.cc', 'cookie.cc', 'passage.cc', 'positions.cc', 'proxy.cc', 'rewrite.cc',
    'upstream.cc'),
  'uses': ['http', 'node'],
  'is_program_only': true,
  'precompiled': 'roles',
}}
