proxy_lib = static_library('litefs-proxy',
  files('application_probe.cc', 'cookie.cc', 'passage.cc', 'positions.cc', 'proxy.cc', 'rewrite.cc', 'upstream.cc'),
  dependencies: [http_dep, node_dep, xxhash_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
proxy_dep = declare_dependency(link_with: proxy_lib, dependencies: [http_dep, node_dep])
