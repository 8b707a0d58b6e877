serve_sources += files(
  'checkpointer.cc',
  'lent_file.cc',
  'mixed_file.cc',
  'orphaned_wal.cc',
  'other_engines.cc',
  'overwritten_file.cc',
  'parking.cc',
  'plain_sharing.cc',
  'plain_start.cc',
  'wal_brake.cc',
  'wal_switch.cc',
)
