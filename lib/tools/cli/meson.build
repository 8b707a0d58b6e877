tools_sources += files(
  'cli.cc',
  'cli_call.cc',
  'cli_completion.cc',
  'cli_help.cc',
  'cli_reference.cc',
  'cli_table.cc',
  'command_context.cc',
  'store_choice.cc',
)
subdir('commands')
subdir('table')
