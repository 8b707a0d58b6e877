rooms += {'services': {
  'sources': files('node_services.cc', 'past_states.cc', 'witness_link.cc'),
  'uses': ['backup_bootstrap', 'changes', 'web'],
  'is_cold': true,
  'precompiled': 'roles',
}}
