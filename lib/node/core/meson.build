node_sources += files(
  'data_formats.cc',
  'database_relay.cc',
  'deferred_jobs.cc',
  'disk_monitor.cc',
  'node_file.cc',
  'pulse.cc',
  'request_gate.cc',
  'retried_writes.cc',
  'traces.cc',
  'version.cc',
  'watchers.cc',
)
