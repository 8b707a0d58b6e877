node_sources += files(
  'backup_status.cc',
  'files_status.cc',
  'lease_status.cc',
  'local_files_status.cc',
  'loss.cc',
  'regions.cc',
  'situation.cc',
  'situation_text.cc',
  'standby_status.cc',
  'status.cc',
  'status_view.cc',
  'timeline_event.cc',
)
