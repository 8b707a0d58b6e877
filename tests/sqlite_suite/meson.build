# SQLite's own test files, by the VFS and on a mount. SQLite's programs are built when the test runs, as that fetches
# their source.
if is_variable('litefs_exe')
  test('sqlite-suite', find_program('run.py'), suite: 'slow', timeout: 2 * test_seconds, priority: 2,
    args: ['--cache', meson.current_build_dir() / 'cache', '--library', liblitefs_shared.full_path(),
      '--litefs', litefs_exe.full_path()], depends: [liblitefs_shared, litefs_exe])
  test('sqlite-suite-cached', find_program('run.py'), suite: ['slow', 'full'], timeout: 2 * test_seconds,
    env: no_passthrough_env,
    args: ['--cache', meson.current_build_dir() / 'cache-cached', '--library', liblitefs_shared.full_path(),
      '--litefs', litefs_exe.full_path(), '--door', 'mount'],
    depends: [liblitefs_shared, litefs_exe])
endif
