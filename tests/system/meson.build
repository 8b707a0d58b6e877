# Clusters of real nodes with real mounts. `app` is an ordinary SQLite application; the harness is in
# tests/support/cpp. The suites need the program and root with FUSE, and say so when they are skipped.
system_tests = {}
foreach name : ['end_to_end', 'remake', 'replaced', 'resync', 'import_export', 'exclusive', 'names', 'start', 'damage',
    'unjournaled', 'full_disk', 'fossil', 'programs', 'elsewhere', 'unseen', 'link', 'first_day', 'users', 'local',
    'delete', 'migrate', 'replica', 'files_in', 'reset', 'many', 'promote', 'torture', 'kill', 'at_once',
    'cached']
  system_tests += {name: executable('test_' + name, files(name + '_test.cc'), dependencies: system_test_dep,
    override_options: test_options, cpp_args: test_args)}
endforeach
test_fixture = executable('test_fixture', files('fixture_test.cc'), link_with: [log_counters_lib, workload_lib],
  dependencies: [cluster_dep, changelog_dep, test_doctest_dep],
  override_options: test_options, cpp_args: test_args)

test('fixture', test_fixture, suite: 'fast', env: ['LITEFS_APP=' + system_app.full_path()],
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
  # [name, program, suite, arguments]
  foreach t : [
    ['end-to-end', 'end_to_end', 'fast', []],
    ['remake', 'remake', 'fast', []],
    ['replaced', 'replaced', 'fast', []],
    ['promote', 'promote', 'fast', []],
    ['resync', 'resync', 'fast', []],
    ['exclusive', 'exclusive', 'fast', []],
    ['names', 'names', 'fast', ['--test-case-exclude=a thousand*']],
    ['files-in', 'files_in', 'slow', []],
    ['reset', 'reset', 'slow', []],
    ['start', 'start', 'fast', []],
    ['damage', 'damage', 'fast', []],
    ['unjournaled', 'unjournaled', 'fast', []],
    ['unseen', 'unseen', 'fast', []],
    ['local', 'local', 'fast', []],
    ['at-once', 'at_once', 'fast', []],
    ['full-disk', 'full_disk', 'fast', []],
    ['fossil', 'fossil', 'fast', []],
    ['programs', 'programs', 'fast', []],
    ['elsewhere', 'elsewhere', 'slow', []],
    ['link', 'link', 'fast', []],
    ['first-day', 'first_day', 'slow', []],
    ['users', 'users', 'fast', []],
    ['delete', 'delete', 'fast', []],
    ['migrate', 'migrate', 'fast', []],
    ['cached', 'cached', 'fast', []],
    ['replica', 'replica', 'fast', []],
    ['import-export', 'import_export', 'slow', []],
    ['thousand', 'names', 'slow', ['--test-case=a thousand*']],
    ['many', 'many', 'slow', []],
    ['torture', 'torture', 'slow', []],
    ['kill', 'kill', 'slow', []],
  ]
    test(t[0], system_tests[t[1]], suite: t[2], timeout: test_seconds, args: t[3], env: system_env,
      depends: system_programs, priority: t[2] == 'slow' ? 1 : 0)
    if t[0] != 'cached'
      test(t[0] + '-cached', system_tests[t[1]], suite: t[0] in ['end-to-end', 'kill'] ? t[2] : [t[2], 'full'],
        timeout: test_seconds, args: t[3], env: system_env + no_passthrough_env, depends: system_programs)
    endif
  endforeach
endif
