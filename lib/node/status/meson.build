node_sources += files(
  'lease_status.cc',
  'local_files_status.cc',
  'status.cc',
  'status_view.cc',
)
