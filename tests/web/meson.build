# Whole nodes, seen from outside (fixture.py).
web_settings = {
  'timeout': test_seconds,
  'depends': litefs_exe,
  'env': python_env + ['LITEFS_BIN=' + litefs_exe.full_path()],
}
test('web-api', python, args: files('api_test.py'), kwargs: web_settings)

foreach name : ['client_files', 'commands', 'help', 'init', 'manual', 'program']
  test(name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach
foreach name : ['command_line', 'odd_names', 'recreate', 'start_checks']
  test(name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach
if has_coordinators
  test('litefs-configs', with_consul, args: with_consul_args + [python.full_path(), files('litefs_configs_test.py')],
    kwargs: web_settings)
  test('coordinators', with_consul, args: with_consul_args + [python.full_path(), files('coordinators_test.py'),
    '--medium'],
    kwargs: web_settings)
  test('identity', python, args: [files('identity_test.py'), '--medium'], kwargs: web_settings)
endif
test('name-lookups', python, args: [files('names_test.py'), '--medium'], kwargs: web_settings)
# The thread sanitizer starts a symbolizer as the node's child, which the supervisor would wait for.
test('exec-groups', python, args: files('exec_test.py'), suite: 'one-thread', kwargs: web_settings)
# It also has a thread that takes no signal, and so cannot drop its capabilities.
test('privileges', python, args: files('privileges_test.py'), suite: 'one-thread', kwargs: web_settings)
test('web-metrics', python, args: files('metrics_test.py'), kwargs: web_settings)
test('verify', python, args: [files('verify_test.py'), '--medium'], kwargs: web_settings)
test('web-page', python, args: files('page_test.py'), suite: 'slow', kwargs: web_settings)
