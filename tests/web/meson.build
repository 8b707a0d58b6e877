# Whole nodes, seen from outside (fixture.py).
web_settings = {
  'timeout': test_seconds,
  'depends': litefs_exe,
  'env': python_env + ['LITEFS_BIN=' + litefs_exe.full_path()],
}
test('web-api', python, args: files('api_test.py'), kwargs: web_settings)
