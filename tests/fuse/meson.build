test_fuse = executable('test_fuse',
  files('main.cc', 'cache_test.cc', 'files_test.cc', 'hooks_test.cc', 'lifecycle_test.cc', 'local_test.cc',
        'mount_process.cc', 'no_hooks.cc', 'sqlite_test.cc', 'test_daemon.cc', 'units_test.cc'),
  dependencies: [fuse_room_dep, sqlite_dep, test_doctest_dep],
  override_options: test_options, cpp_args: test_args)
test('fuse', test_fuse, timeout: test_seconds)
test('fuse-cached', test_fuse, args: ['--test-suite=mount'], env: no_passthrough_env,
  timeout: test_seconds)

# The bare mount that the benchmarks compare with.
executable('litefs-passthrough', files('no_hooks.cc', 'passthrough_main.cc'),
  dependencies: [fuse_room_dep, precompiled['base']])
