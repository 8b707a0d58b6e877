node_sources += files(
  'apply_queue.cc',
  'first_sync.cc',
  'replica_lag.cc',
  'replica_role.cc',
  'replica_source.cc',
  'replica_trouble.cc',
)
