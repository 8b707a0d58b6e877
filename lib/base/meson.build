base_lib = static_library('litefs-base',
  files('check.cc', 'file_choice.cc', 'log.cc', 'repeat_log.cc', 'result.cc', 'time_parse.cc', 'time_scan.cc',
    'types.cc'),
  include_directories: lib_inc, cpp_args: room_args, pic: true)
base_dep = declare_dependency(link_with: base_lib, include_directories: lib_inc)
