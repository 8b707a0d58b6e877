# Debian 12 has no library of llhttp, but its C sources, in node-llhttp. They become a part of this room.
llhttp_objects = []
has_llhttp_sources = get_option('wrap_mode') != 'forcefallback' and import('fs').exists('/usr/share/llhttp/llhttp.c')
llhttp_dep = dependency('libllhttp', version: '>=8.1', include_type: 'system', required: not has_llhttp_sources)
if not llhttp_dep.found()
  add_languages('c', native: false)
  llhttp_dep = declare_dependency(compile_args: ['-isystem/usr/share/include/llhttp', '-DLLHTTP_STRICT_MODE=1'])
  llhttp_objects = static_library('llhttp', '/usr/share/llhttp/api.c', '/usr/share/llhttp/http.c',
    '/usr/share/llhttp/llhttp.c', dependencies: llhttp_dep, c_args: room_args + ['-w'],
    override_options: ['c_std=none', 'unity=off'], pic: true).extract_all_objects(recursive: false)
endif

rooms += {'http': {
  'sources': files('connection.cc', 'exchange.cc', 'message.cc', 'parser.cc', 'server.cc'),
  'uses': ['env'],
  'private': llhttp_dep,
  'objects': llhttp_objects,
}}
