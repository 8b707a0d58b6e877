node_sources += files(
  'data_formats.cc',
  'database_relay.cc',
  'deferred_jobs.cc',
  'node_file.cc',
  'request_gate.cc',
  'retried_writes.cc',
  'version.cc',
  'watchers.cc',
)
