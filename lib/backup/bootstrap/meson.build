backup_bootstrap_lib = static_library('litefs-backup-bootstrap',
  files('bootstrap.cc', 'callers.cc', 'file_match.cc', 'local_data.cc', 'missing_files.cc', 'new_node.cc',
    'peer_search.cc', 'restore_note.cc', 'staged_restore.cc', 'staging.cc', 'store_access.cc',
    'directory_place.cc', 'placed_files.cc', 'placed_notes.cc', 'seed.cc'),
  dependencies: [backup_dep, node_dep], include_directories: lib_inc, cpp_args: cold_room_args, pic: true)
backup_bootstrap_dep = declare_dependency(link_with: backup_bootstrap_lib, dependencies: [backup_dep, node_dep])
