db_sources += files(
  'checkpointer.cc',
  'orphaned_wal.cc',
  'parking.cc',
  'wal_switch.cc',
)
