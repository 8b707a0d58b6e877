node_sources += files(
  'export_session.cc',
  'export_stream.cc',
  'local_requests.cc',
)
