test_env = executable('test_env',
  files('child_process_test.cc', 'dead_mounts_test.cc', 'local_channel_test.cc', 'log_thread_test.cc',
    'worker_pool_test.cc'),
  dependencies: [env_dep, test_main_dep], override_options: test_options,
  cpp_args: test_args)
test('env', test_env, timeout: test_seconds)
