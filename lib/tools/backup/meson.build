tools_sources += files(
  'backup_list.cc',
  'scratch_folder.cc',
  'store_checks.cc',
  'store_trial.cc',
)
