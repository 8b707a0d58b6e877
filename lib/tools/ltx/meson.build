tools_sources += files(
  'litefs_recovery.cc',
  'ltx.cc',
  'lz4_frame.cc',
)
