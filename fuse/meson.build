# The mount itself.
fuse_sources = []
subdir('kernel')
subdir('helper')
subdir('past')
subdir('fs')
fuse_room_lib = static_library('litefs-fuse', fuse_sources,
  dependencies: [sqlite_room_dep, env_dep, fuse_dep, threads_dep, precompiled['base']],
  include_directories: [lib_inc, top_inc],
  cpp_args: room_args + cold_args + ['-DFUSE_USE_VERSION=314'], override_options: unit_options[fuse_sources.length()])
program_parts += fuse_room_lib
fuse_room_dep = declare_dependency(link_with: fuse_room_lib,
  dependencies: [sqlite_room_dep, env_dep, fuse_dep], include_directories: [lib_inc, top_inc])

# The program with the mount.
program_sources = files('main.cc', 'mount_checks.cc', 'mount_front_end.cc')
subdir('databases')
litefs_exe = executable('litefs', program_sources,
  dependencies: [cli_dep, fuse_room_dep, precompiled['roles']], install: true)
