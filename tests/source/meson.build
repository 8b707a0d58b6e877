# The rules of the source tree and of the manual.
test_source = executable('test_source',
  files('documents_test.cc', 'errors_test.cc', 'includes_test.cc', 'planted_bugs_test.cc',
    'data_entries_test.cc', 'runtime_test.cc', 'classes_test.cc'),
  dependencies: [config_dep, test_main_dep], override_options: test_options,
  cpp_args: test_args + ['-DLITEFS_SOURCE_DIR="' + meson.project_source_root() + '"'])
test('source', test_source, suite: 'one-thread', timeout: test_seconds)
test('site', python, args: files('site_test.py'), env: python_env, suite: 'one-thread', timeout: test_seconds)
