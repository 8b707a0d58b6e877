serve_lib = static_library('litefs-serve',
  files('absent_databases.cc', 'checkpoint_scheduler.cc', 'commit_server.cc', 'file_follower.cc',
    'plain_front_end.cc', 'status_files.cc', 'tree_watcher.cc', 'writer_watch.cc'),
  dependencies: [node_dep], include_directories: lib_inc, cpp_args: room_args, pic: true,
  build_by_default: with_program)
serve_dep = declare_dependency(link_with: serve_lib, dependencies: [node_dep])
