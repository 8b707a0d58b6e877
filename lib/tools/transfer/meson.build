tools_sources += files(
  'delete.cc',
  'export.cc',
  'http_transfer.cc',
  'import.cc', 'import_lock.cc',
  'import_process.cc',
  'import_source.cc',
  'migrate.cc',
  'migrate_to_litefs.cc',
  'reimport.cc',
  'undelete.cc',
)
