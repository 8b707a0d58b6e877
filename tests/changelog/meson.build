test_changelog = executable('test_changelog',
  files('change_log_test.cc', 'log_changes_test.cc', 'log_fault_test.cc', 'page_codec_test.cc', 'record_test.cc'),
  dependencies: [changelog_dep, test_main_dep], override_options: test_options, cpp_args: test_args)
test('changelog', test_changelog, timeout: test_seconds)

foreach decoder : ['page_codec', 'record', 'segment']
  fuzz = executable('fuzz_changelog_' + decoder, files('fuzz_' + decoder + '.cc', 'fuzz_main.cc'),
    dependencies: changelog_dep, include_directories: [lib_inc, tests_inc],
    override_options: test_options, cpp_args: test_args)
  test('fuzz changelog ' + decoder, fuzz, timeout: test_seconds)
endforeach
