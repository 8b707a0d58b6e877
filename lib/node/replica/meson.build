node_sources += files(
  'ahead_file.cc',
  'apply_queue.cc',
  'apply_retry.cc',
  'database_receiver.cc',
  'first_sync.cc',
  'lag_tracker.cc',
  'relay_route.cc',
  'relay_service.cc',
  'replica_role.cc',
  'replica_source.cc',
)
