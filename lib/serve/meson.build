serve_sources = files(
  'absent_databases.cc',
  'checkpoint_scheduler.cc',
  'commit_server.cc',
  'file_follower.cc',
  'plain_front_end.cc',
  'starting_application.cc',
  'status_files.cc',
  'tree_watcher.cc',
  'unguarded_hold.cc',
  'writer_watch.cc',
)
subdir('database')

rooms += {'serve': {
  'sources': serve_sources,
  'uses': ['node'],
  'is_program_only': true,
  'precompiled': 'roles',
}}
