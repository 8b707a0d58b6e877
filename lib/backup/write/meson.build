backup_sources += files(
  'audit.cc',
  'claim.cc',
  'compaction.cc',
  'data_writer.cc',
  'format_keeper.cc',
  'maintenance.cc',
  'retention.cc',
  'run.cc',
  'run_markers.cc',
  'schedule.cc',
  'store_probe.cc',
  'upload_record.cc',
)
