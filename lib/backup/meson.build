subdir('store')

backup_sources = []
subdir('format')
subdir('read')
subdir('write')
subdir('lease')
subdir('service')

backup_lib = static_library('litefs-backup', backup_sources,
  dependencies: [backup_store_dep, node_dep, zstd_dep], include_directories: lib_inc, cpp_args: cold_room_args,
  pic: true)
backup_dep = declare_dependency(link_with: backup_lib, dependencies: [backup_store_dep, node_dep])

subdir('bootstrap')
