program_sources += files(
  'access_policy.cc',
  'copies_in.cc',
  'database_hooks.cc',
  'database_names.cc',
  'database_writes.cc',
  'mount_sharing.cc',
  'open_admission.cc',
  'refusal_log.cc',
  'virtual_files.cc',
)
