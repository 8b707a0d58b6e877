db_sources += files(
  'checkpointer.cc',
  'parking.cc',
  'wal_switch.cc',
)
