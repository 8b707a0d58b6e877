tools_sources += files(
  'blocking_http.cc',
  'calling_job.cc',
  'command.cc',
  'effective_user.cc',
  'node_client.cc',
  'node_login.cc',
  'progress.cc',
  'signals.cc',
  'terminal.cc',
  'vfs_client.cc',
)
