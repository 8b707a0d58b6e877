tools_sources += files(
  'destinations.cc',
  'import_lock.cc',
  'import_process.cc',
)
