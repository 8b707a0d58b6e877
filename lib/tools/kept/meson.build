tools_sources += files(
  'kept_files.cc',
)
