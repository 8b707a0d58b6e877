test('config', executable('test_config',
  files('backup_keys_test.cc', 'files_keys_test.cc', 'options_test.cc', 'values_test.cc', 'variables_test.cc',
    'durability_test.cc', 'key_table_test.cc'),
  dependencies: [config_dep, test_main_dep], override_options: test_options, cpp_args: test_args),
  timeout: test_seconds)
if is_variable('litefs_exe')
  test('reference', python, args: files('reference_test.py'), kwargs: web_settings)
endif
