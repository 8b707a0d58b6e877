# What the releases have stored, offered and sent holds in this build (releases.py).
test('compat-wire', executable('test_compat_wire', files('messages_test.cc', 'wire_golden_test.cc'),
  dependencies: [embed_dep, sql_dep, sqlite_dep, test_main_dep], override_options: test_options, cpp_args: test_args),
  suite: 'one-thread', timeout: test_seconds)

# old_programs_test.py compiles it with each release's headers. This target tells the linters how to read it.
executable('old_program', files('old_program.cc'), link_with: liblitefs_shared, build_by_default: false,
  include_directories: public_inc, dependencies: [sqlite_dep, threads_dep], cpp_args: '-DHAS_LITEFS_DELETE')

# The other tests mount.
if not is_variable('litefs_exe')
  subdir_done()
endif

compat_settings = {
  'timeout': test_seconds,
  'depends': [litefs_exe, liblitefs_shared, litefs_extension],
  'env': python_env + [
    'LITEFS_BIN=' + litefs_exe.full_path(),
    'LITEFS_LIBRARY=' + liblitefs_shared.full_path(),
    'LITEFS_EXTENSION=' + litefs_extension.full_path(),
    'LITEFS_RELEASES=' + meson.project_build_root() / 'releases',
  ],
}
# It is among the longest, so it starts first.
test('compat-stored-data', python, args: files('stored_data_test.py'), priority: 1, kwargs: compat_settings)
foreach name : ['later_data', 'stored_application', 'stored_backups', 'stored_read_replica', 'versions']
  test('compat-' + name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: compat_settings)
endforeach

foreach name : ['interface', 'old_programs', 'rolling_upgrade']
  test('compat-' + name.replace('_', '-'), python, args: files(name + '_test.py'), priority: 1, kwargs: compat_settings)
endforeach
