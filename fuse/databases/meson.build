program_sources += files(
  'copies_in.cc',
  'database_hooks.cc',
  'database_hooks_emptied.cc',
  'database_hooks_role.cc',
  'database_hooks_virtual.cc',
)
