env_sources = files(
  'beneath.cc',
  'birth_time.cc',
  'clock_posix.cc',
  'dead_mounts.cc',
  'deferred_close.cc',
  'directory_watch.cc',
  'file_posix.cc',
  'fork_guard.cc',
  'held_blocks.cc',
  'new_inode.cc',
  'owned_descriptor.cc',
  'process.cc',
  'process_usage.cc',
  'quiet_signals.cc',
  'worker_pool.cc',
  'write_watch.cc',
)
subdir('net')

env_lib = static_library('litefs-env', env_sources,
  dependencies: [base_dep, threads_dep, uv_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
env_dep = declare_dependency(link_with: env_lib, dependencies: [base_dep, threads_dep, uv_dep])
