node_sources += files(
  'apply_queue.cc',
  'apply_retry.cc',
  'database_receiver.cc',
  'first_sync.cc',
  'lag_tracker.cc',
  'replica_role.cc',
  'replica_source.cc',
)
