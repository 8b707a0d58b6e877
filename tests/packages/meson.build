# What `.ci/package` makes, and the files of the deployment guides, used as a user would.

# NAME runs NAME_test.py on the files in LITEFS_DIST. `tests/run --packaged` and `--full` make them first.
package_suites = [
  'npm',
  'wheel',
  'deb',
  'systemd',
  'kubernetes',
  'containers',
  'image',
]
foreach name : package_suites
  test('package-' + name, python, args: files(name.underscorify() + '_test.py'), env: python_env,
    suite: ['slow', 'full'], timeout: 2 * test_seconds)
endforeach
packaged_settings = {'env': python_env, 'suite': 'packaged', 'timeout': test_seconds}
test('package-empty-root', python, args: files('empty_root_test.py'), kwargs: packaged_settings)
test('package-program', python, args: [files('program_test.py'), 'Files', 'FirstSteps', 'OtherMachines'],
  kwargs: packaged_settings)
if has_coordinators
  test('package-program-suites', with_consul,
    args: with_consul_args + [python.full_path(), files('program_test.py'), 'OrdinarySuites'],
    # Each of its cases is a whole suite.
    kwargs: packaged_settings + {'env': python_env + ['LITEFS_TEST_LIMIT_S=1500']})
endif

test('stock-image', python, args: files('stock_image_test.py'), env: python_env, suite: ['slow', 'full'],
  timeout: 2 * test_seconds)
test('container-files', python, args: files('container_files_test.py'), kwargs: web_settings)
test('helm-chart', python, args: files('helm_chart_test.py'), kwargs: web_settings)
