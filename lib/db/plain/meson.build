db_sources += files(
  'checkpointer.cc',
  'orphaned_wal.cc',
  'overwritten_file.cc',
  'parking.cc',
  'wal_brake.cc',
  'wal_switch.cc',
)
