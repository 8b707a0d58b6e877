# A sanitizer's runtime cannot run under ptrace.
if host_machine.cpu_family() == 'x86_64' and get_option('b_sanitize') == 'none'
  simulator = executable('litefs-sim',
    files('tracer/disk.cc', 'tracer/files.cc', 'tracer/kernel.cc', 'tracer/main.cc', 'tracer/network.cc',
      'tracer/processes.cc', 'tracer/scheduler.cc', 'tracer/tracee.cc', 'tracer/waits.cc'),
    dependencies: xxhash_dep, include_directories: lib_inc, override_options: ['optimization=1'], cpp_args: test_args)
  simulator_preload = shared_module('preload', files('preload.cc'), name_prefix: '', link_args: '-Wl,--as-needed',
    cpp_args: '-fno-exceptions',
    dependencies: cpp.find_library('dl', required: false))
endif
