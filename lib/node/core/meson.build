node_sources += files(
  'data_formats.cc',
  'database_relay.cc',
  'deferred_jobs.cc',
  'node_file.cc',
  'version.cc',
  'watchers.cc',
)
