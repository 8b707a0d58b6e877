test_cli = executable('test_cli',
  files('c_functions_test.cc', 'cli_test.cc', 'exec_test.cc', 'json_test.cc', 'ltx_test.cc', 'node_client_test.cc',
    'progress_test.cc'),
  dependencies: [cli_dep, test_main_dep], override_options: test_options,
  cpp_args: test_args + ['-DLITEFS_SOURCE_DIR="' + meson.project_source_root() + '"'])
test('cli', test_cli, timeout: test_seconds)
test('no-mount', find_program('no_mount_test.sh'), args: litefs_no_mount_exe, suite: 'one-thread',
  timeout: test_seconds)

# The commands, with whole nodes.
if is_variable('litefs_exe')
  foreach name : ['command_line', 'commands', 'help', 'init', 'kept', 'manual', 'odd_names', 'program',
                  'start_checks', 'url']
    test(name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: web_settings)
  endforeach
  if has_coordinators
    test('litefs-configs', with_consul, args: with_consul_args + [python.full_path(), files('litefs_configs_test.py')],
      kwargs: web_settings)
  endif
  # The thread sanitizer starts a symbolizer as the node's child, which the supervisor would wait for.
  test('exec-groups', python, args: files('exec_test.py'), suite: 'one-thread', kwargs: web_settings)
  # It also has a thread that takes no signal, and so cannot drop its capabilities.
  test('privileges', python, args: files('privileges_test.py'), suite: 'one-thread', kwargs: web_settings)
  test('verify', python, args: files('verify_test.py'), kwargs: web_settings)
endif
