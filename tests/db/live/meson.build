test_live_start = executable('test_live_start',
  files('client_process.cc', 'live_index_test.cc', 'live_replica_test.cc', 'live_start_test.cc',
    'promotion_test.cc'), link_with: log_replay_lib,
  dependencies: [sharing_dep, test_doctest_dep, sqlite_dep], override_options: test_options, cpp_args: test_args)
test('live start', test_live_start, suite: 'one-thread', timeout: test_seconds)
