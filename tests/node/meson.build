test_node = executable('test_node',
  files('decide_test.cc', 'export_stream_test.cc', 'found_file_test.cc', 'identity_test.cc', 'live_open_test.cc',
    'poll_pace_test.cc', 'role_transitions_test.cc', 'status_test.cc', 'survey_test.cc', 'timeline_test.cc',
    'home_test.cc', 'relay_service_test.cc', 'turn_test.cc', 'voter_durability_test.cc'),
  dependencies: [node_dep, sharing_dep, sqlite_dep, test_main_dep], override_options: test_options,
  cpp_args: test_args)
test('node', test_node, timeout: test_seconds)
if get_option('planted_bugs')
  test('node-planted', python, args: [files('planted_test.py'), test_node], env: python_env, timeout: test_seconds)
endif

# The library as others see it.
test('exports', find_program('exports_test.sh'), args: liblitefs_shared,
  timeout: test_seconds)
if add_languages('c', required: false, native: false)
  test('public-header', find_program('in_scratch.sh'), args: executable('test_public_header',
    files('public_header_test.c'), link_with: liblitefs_shared, dependencies: sqlite_dep,
    include_directories: public_inc, c_args: '-std=c89'), timeout: test_seconds)
endif
