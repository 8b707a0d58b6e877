node_sources += files(
  'export_stream.cc',
)
