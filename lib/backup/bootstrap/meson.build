rooms += {'backup_bootstrap': {
  'sources': files('bootstrap.cc', 'callers.cc', 'conflict.cc', 'directory_place.cc', 'file_match.cc',
    'left_file.cc', 'local_data.cc', 'missing_files.cc', 'new_node.cc', 'peer_search.cc', 'placed_files.cc',
    'restore_note.cc', 'seed.cc', 'staged_restore.cc', 'staging.cc', 'store_access.cc', 'environment_name.cc'),
  'uses': ['backup'],
  'is_cold': true,
  'precompiled': 'node',
}}
