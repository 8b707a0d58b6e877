# The session extension is a second judge where this SQLite has it.
has_session = sqlite_dep.type_name() != 'internal' and cpp.has_function('sqlite3session_create', dependencies: sqlite_dep)
test_rows = executable('test_rows', files('decoder_test.cc'),
  dependencies: [rows_dep, sql_dep, sqlite_dep, test_main_dep],
  override_options: test_options, cpp_args: test_args + (has_session ? ['-DSQLITE_ENABLE_SESSION'] : []))
test('rows', test_rows, suite: 'one-thread', timeout: test_seconds)
if get_option('planted_bugs')
  test('rows-planted', python, args: [files('planted_test.py'), test_rows], env: python_env, timeout: test_seconds)
endif

if is_variable('web_settings')
  foreach name : ['history', 'undo', 'schemas', 'triggers']
    test('rows-' + name, python, args: files(name + '_test.py'), kwargs: with_extension)
  endforeach
endif
