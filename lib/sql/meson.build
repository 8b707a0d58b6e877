# Code that calls SQLite. Like the VFS it is compiled once more for the loadable extension (sqlite_api.h), so the rooms
# above do not link it: each program and library does.
sql_sources = files('immutable_vfs.cc', 'sqlite_connection.cc', '../rows/sql_statement.cc')
rooms += {'sql': {
  'sources': sql_sources,
  'uses': ['base'],
  'private': sqlite_library_dep,
}}
