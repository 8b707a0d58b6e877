backup_sources += files(
  'bucket.cc',
  'bucket_coordinator.cc',
  'condition_probe.cc',
  'database_catch_up.cc',
  'write_rate.cc',
)
