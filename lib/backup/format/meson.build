backup_sources += files(
  'catalog.cc',
  'format_object.cc',
  'index_codec.cc',
  'object_id.cc',
  'piece_codec.cc',
  'timeline.cc',
)
