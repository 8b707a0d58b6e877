node_sources += files(
  'commit_gate.cc',
  'followers.cc',
  'log_feed.cc',
  'primary_role.cc',
  'removals.cc',
  'tail_poller.cc',
)
