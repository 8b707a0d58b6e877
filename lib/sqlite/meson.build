sqlite_sources = files('deferred_close.cc', 'empty_wal_index.cc', 'file_name.cc', 'file_owner.cc', 'free_list.cc',
  'header.cc', 'journal.cc', 'locks.cc', 'schema_tree.cc', 'tail.cc', 'wal.cc', 'wal_checkpoint.cc', 'wal_index.cc',
  'wal_pause.cc', 'wal_pin.cc', 'wal_writer.cc', 'whole_database.cc', 'write_bar.cc')
sqlite_room_lib = static_library('litefs-sqlite', sqlite_sources,
  dependencies: [env_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
sqlite_room_dep = declare_dependency(link_with: sqlite_room_lib, dependencies: [changelog_dep, env_dep])
