# The tools of CI. They run no node, so a sanitizer has nothing to add.
if get_option('b_sanitize') == 'none'
  test('lint', python, args: [files('lint_test.py'), meson.project_source_root()], env: python_env,
    timeout: test_seconds)
  test('each-file', python, args: files('each_file_test.py'), env: python_env, timeout: test_seconds)
  test('left-out', python, args: files('left_out_test.py'), depends: test_base, timeout: test_seconds,
    env: python_env + ['LITEFS_DOCTEST_PROGRAM=' + test_base.full_path()])
endif
