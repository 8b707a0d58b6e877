db_sources = files(
  'database.cc',
  'open_databases.cc',
  'page_copier.cc',
  'page_difference.cc',
  'page_verifier.cc',
  'store.cc',
)
subdir('state')
subdir('files')
subdir('capture')
subdir('apply')
subdir('lifecycle')
subdir('kept')

rooms += {'db': {
  'sources': db_sources,
  'uses': ['sqlite_room'],
  'precompiled': 'db',
}}
