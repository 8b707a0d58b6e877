tools_sources += files(
  'cli_config.cc',
  'cli_log.cc',
  'daemon.cc',
  'exec.cc',
  'hidden_secrets.cc',
  'node_user.cc',
  'privileges.cc',
  'process_group.cc',
  'running_config.cc',
  'serve_front_end.cc',
  'service_manager.cc',
  'trace_file.cc',
)
