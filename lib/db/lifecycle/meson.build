db_sources += files(
  'adoption.cc',
  'adoption_former.cc',
  'demotion.cc',
  'hot_journal.cc',
  'log_repair.cc',
  'promotion.cc',
  'recovery.cc',
  'recovery_by_content.cc',
  'removal.cc',
  'rest.cc',
  'takeover.cc',
  'wal_commits.cc',
)
