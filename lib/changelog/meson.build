changelog_sources = files('change_log.cc', 'log_cursor.cc', 'log_inspection.cc', 'log_recovery.cc', 'page_codec.cc',
  'record.cc', 'segment.cc')
changelog_lib = static_library('litefs-changelog', changelog_sources,
  dependencies: [env_dep, zstd_dep, xxhash_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
changelog_dep = declare_dependency(link_with: changelog_lib, dependencies: [env_dep, zstd_dep, xxhash_dep])
