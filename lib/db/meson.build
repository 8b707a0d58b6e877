db_sources = files(
  'database.cc',
  'open_databases.cc',
  'page_copier.cc',
  'page_difference.cc',
  'page_verifier.cc',
  'store.cc',
)
subdir('state')
subdir('files')
subdir('capture')
subdir('apply')
subdir('plain')
subdir('lifecycle')

db_lib = static_library('litefs-db', db_sources,
  dependencies: [env_dep, changelog_dep, sqlite_room_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
db_dep = declare_dependency(link_with: db_lib, dependencies: [env_dep, changelog_dep, sqlite_room_dep])
