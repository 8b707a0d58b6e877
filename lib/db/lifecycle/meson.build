db_sources += files(
  'adoption.cc',
  'demotion.cc',
  'hot_journal.cc',
  'lifecycle.cc',
  'log_repair.cc',
  'plain_start.cc',
  'promotion.cc',
  'recovery.cc',
  'removal.cc',
  'rest.cc',
  'takeover.cc',
  'wal_commits.cc',
)
