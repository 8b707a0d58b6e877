# The test runs no program of this build, so a sanitizer has nothing to add.
if get_option('b_sanitize') == 'none'
  test('lint', python, args: [files('lint_test.py'), meson.project_source_root()], env: python_env,
    timeout: test_seconds)
endif
