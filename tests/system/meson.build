# Clusters of real nodes with real mounts. `app` is an ordinary SQLite application; the harness is in
# tests/support/cpp. The suites need the program and root with FUSE, and say so when they are skipped.
# A suite is a file of one program, which is linked once. The files' own helpers have equal names.
system_files = ['end_to_end', 'remake', 'replaced', 'promote', 'exclusive', 'names', 'start', 'damage', 'unjournaled',
  'unseen', 'local', 'at_once', 'full_disk', 'fossil', 'programs', 'link', 'users', 'delete', 'migrate', 'cached',
  'replica']
long_system_files = ['import_export', 'first_day', 'resync', 'reset', 'many', 'files_in', 'elsewhere', 'torture', 'kill']
system_sources = []
foreach name : system_files + long_system_files
  system_sources += files(name + '_test.cc')
endforeach
test_system = executable('test_system', system_sources, dependencies: system_test_dep,
  override_options: test_options + ['unity=off'], cpp_args: test_args)
test_fixture = executable('test_fixture', files('fixture_test.cc'), link_with: [log_counters_lib, workload_lib],
  dependencies: [cluster_dep, changelog_dep, test_doctest_dep],
  override_options: test_options, cpp_args: test_args)

test('fixture', test_fixture, env: ['LITEFS_APP=' + system_app.full_path()],
  depends: system_app, timeout: test_seconds)
if is_variable('litefs_exe')
  # Debian's Python: others may have no sqlite3 module.
  system_env = ['LITEFS_BIN=' + litefs_exe.full_path(), 'LITEFS_APP=' + system_app.full_path(),
    'LITEFS_FOLDER=' + system_folder.full_path(),
    'LITEFS_WEB_APPLICATIONS=' + meson.current_source_dir() / 'web_applications.py',
    'LITEFS_AT_ONCE=' + meson.current_source_dir() / 'at_once.py',
    'LITEFS_PYTHON=' + find_program('/usr/bin/python3', 'python3').full_path(),
    'LITEFS_DIRECTORY_TOOL=' + meson.current_source_dir() / 'litefs_directory.py']
  system_programs = [litefs_exe, system_app, system_folder]
  planted_case = 'without drains *'
  if get_option('planted_bugs')
    test('torture-planted', test_system, args: '--test-case=' + planted_case, suite: 'slow', timeout: test_seconds,
      env: system_env + ['LITEFS_NEEDS_PLANTED_BUGS=1'], depends: system_programs)
  endif
  foreach file : system_files + long_system_files
    name = file.replace('_', '-')
    settings = {'args': ['--source-file=*/' + file + '_test.cc', '--test-case-exclude=' + planted_case],
      'timeout': test_seconds, 'depends': system_programs,
      'suite': file in long_system_files ? 'slow' : [], 'priority': file in long_system_files ? 1 : 0}
    test(name, test_system, env: system_env, kwargs: settings)
    if name != 'cached'
      test(name + '-cached', test_system, env: system_env + no_passthrough_env, kwargs: settings)
    endif
  endforeach
endif
