test_cli = executable('test_cli',
  files('cli_test.cc', 'exec_test.cc', 'json_test.cc', 'ltx_test.cc', 'progress_test.cc'),
  dependencies: [cli_dep, test_main_dep], override_options: test_options,
  cpp_args: test_args)
test('cli', test_cli, timeout: test_seconds)
test('no-mount', find_program('no_mount_test.sh'), args: litefs_no_mount_exe, suite: 'one-thread',
  timeout: test_seconds)
