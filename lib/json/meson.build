json_lib = static_library('litefs-json', files('json.cc'),
  dependencies: jansson_dep, include_directories: lib_inc, cpp_args: room_args, pic: true)
json_dep = declare_dependency(link_with: json_lib, dependencies: jansson_dep)
