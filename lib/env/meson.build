env_lib = static_library('litefs-env', files(
  'address.cc', 'birth_time.cc', 'clock_posix.cc', 'connect_uv.cc', 'dead_mounts.cc', 'file_posix.cc', 'fork_guard.cc',
  'deferred_close.cc', 'held_blocks.cc', 'local_channel.cc', 'loop_uv.cc', 'new_inode.cc', 'owned_descriptor.cc', 'process.cc',
  'process_usage.cc', 'quiet_signals.cc', 'stream_uv.cc', 'unix_client.cc', 'worker_pool.cc', 'write_watch.cc',
  'dial_uv.cc', 'name_resolver.cc'),
  dependencies: [base_dep, threads_dep, uv_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
env_dep = declare_dependency(link_with: env_lib, dependencies: [base_dep, threads_dep, uv_dep])
