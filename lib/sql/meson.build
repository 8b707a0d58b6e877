# Code that calls SQLite. Like the VFS it is compiled once more for the loadable extension (sqlite_api.h).
sql_sources = files('database_import.cc', 'source_database.cc', 'sqlite_connection.cc', 'upload_import.cc',
  'vfs_destination.cc')
sql_lib = static_library('litefs-sql', sql_sources,
  dependencies: [embed_dep, sqlite_library_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
sql_dep = declare_dependency(link_with: sql_lib, dependencies: embed_dep)
