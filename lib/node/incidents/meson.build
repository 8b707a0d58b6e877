node_sources += files(
  'application_record.cc',
  'changed_files.cc',
  'incident_watch.cc',
  'primary_changes.cc',
  'problems.cc',
  'proxy_meter.cc',
  'stall_meter.cc',
  'timeline.cc',
  'timeline_file.cc',
  'timeline_links.cc',
)
