test_changelog = executable('test_changelog',
  files('change_log_test.cc', 'log_changes_test.cc', 'log_fault_test.cc', 'page_codec_test.cc', 'record_test.cc'),
  dependencies: [changelog_dep, test_main_dep], override_options: test_options, cpp_args: test_args)
test('changelog', test_changelog, timeout: test_seconds)
