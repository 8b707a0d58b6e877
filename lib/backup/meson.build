subdir('store')

backup_sources = []
subdir('format')
subdir('read')
subdir('write')
subdir('lease')
subdir('service')

rooms += {'backup': {
  'sources': backup_sources,
  'uses': ['backup_store', 'node'],
  'is_cold': true,
  'precompiled': 'node',
}}

subdir('bootstrap')
