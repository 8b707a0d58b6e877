env_sources += files(
  'address.cc',
  'connect_uv.cc',
  'dial_uv.cc',
  'local_channel.cc',
  'loop_uv.cc',
  'name_resolver.cc',
  'packet_server.cc',
  'runtime_uv.cc',
  'stream_uv.cc',
  'unix_address.cc',
)
