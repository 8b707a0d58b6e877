backup_sources += files(
  'backup_reader.cc',
  'chain.cc',
  'inventory.cc',
  'litestream_backup.cc',
  'parallel.cc',
  'past_database.cc',
  'piece_fetcher.cc',
  'replay.cc',
  'restore_command.cc',
  'restore_plan.cc',
  'scratch.cc',
)
