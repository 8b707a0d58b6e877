backup_store_lib = static_library('litefs-backup-store',
  files('directory_store.cc', 'open_store.cc', 'retrying_store.cc'),
  dependencies: [config_dep, tls_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
backup_store_dep = declare_dependency(link_with: backup_store_lib, dependencies: [config_dep, tls_dep])
