backup_sources += files(
  'claim.cc',
  'compaction.cc',
  'data_writer.cc',
  'maintenance.cc',
  'retention.cc',
  'run.cc',
  'schedule.cc',
)
