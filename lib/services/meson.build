rooms += {'services': {
  'sources': files('node_services.cc', 'past_states.cc'),
  'uses': ['backup_bootstrap', 'changes', 'proxy', 'web'],
  'is_cold': true,
  'precompiled': 'roles',
}}
