node_sources += files(
  'data_formats.cc',
  'database_relay.cc',
  'deferred_jobs.cc',
  'node_file.cc',
  'request_gate.cc',
  'version.cc',
  'watchers.cc',
)
