tools_sources += files(
  'blocking_http.cc',
  'command.cc',
  'node_client.cc',
  'progress.cc',
  'signals.cc',
  'terminal.cc',
  'vfs_client.cc',
)
