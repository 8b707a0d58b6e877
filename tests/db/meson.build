# A database needs the sharing of a front end, but none of its other parts.
sharing_lib = static_library('test-sharing',
  files('../../fuse/databases/mount_sharing.cc', '../../lib/embed/takeover.cc', '../../lib/embed/vfs_sharing.cc'),
  dependencies: db_dep, include_directories: top_inc)
sharing_dep = declare_dependency(link_with: sharing_lib, dependencies: db_dep, include_directories: top_inc)

test_db = executable('test_db',
  files('database_test.cc', 'exclusive_test.cc', 'file_place_test.cc', 'full_disk_test.cc', 'life_test.cc',
    'lost_state_test.cc', 'names_test.cc', 'own_files_test.cc', 'page_encoders_test.cc', 'rest_test.cc', 'resync_test.cc'),
  dependencies: [sharing_dep, test_main_dep], override_options: test_options, cpp_args: test_args)
test('db', test_db, timeout: test_seconds)

random_application_lib = static_library('test-random-application', files('random_application.cc'),
  dependencies: [db_dep, test_doctest_dep, sqlite_dep], include_directories: top_inc,
  override_options: test_options, cpp_args: test_args)
random_application_dep = declare_dependency(link_with: random_application_lib)
log_replay_lib = static_library('test-log-replay', files('log_replay.cc'),
  dependencies: [db_dep, test_doctest_dep, sqlite_dep], include_directories: top_inc,
  override_options: test_options, cpp_args: test_args)

capture_vfs_lib = static_library('test-capture-vfs', files('capture_vfs.cc'),
  dependencies: [db_dep, test_doctest_dep, sqlite_dep], include_directories: top_inc,
  override_options: test_options, cpp_args: test_args)
test_copy = executable('test_copy', files('copy_test.cc', 'damage_test.cc', 'wal_reset_test.cc'), link_with: capture_vfs_lib,
  dependencies: [sharing_dep, test_main_dep, sqlite_dep], override_options: test_options, cpp_args: test_args)
test('copy', test_copy, timeout: test_seconds)

test_rollback = executable('test_rollback',
  files('attached_test.cc', 'broken_log_test.cc',
    'elsewhere_test.cc', 'golden_test.cc', 'late_sync_test.cc', 'recovery_test.cc',
    'rollback_test.cc'),
  link_with: [capture_vfs_lib, log_replay_lib], dependencies: [random_application_dep, sharing_dep, test_main_dep, sqlite_dep],
  override_options: test_options, cpp_args: test_args)
test('rollback', test_rollback, suite: 'one-thread', timeout: test_seconds)

test_free_pages = executable('test_free_pages', files('free_pages_test.cc'), link_with: [capture_vfs_lib, log_replay_lib],
  dependencies: [sharing_dep, test_main_dep, sqlite_dep], override_options: test_options, cpp_args: test_args)
test('free-pages', test_free_pages, suite: 'one-thread', timeout: test_seconds)

test_power_cut = executable('test_power_cut', files('power_cut_test.cc', 'quick_start_test.cc'),
  link_with: [capture_vfs_lib, log_replay_lib], dependencies: [random_application_dep, sharing_dep, test_main_dep, sqlite_dep],
  override_options: test_options, cpp_args: test_args)
test('power-cut', test_power_cut, suite: 'one-thread', timeout: test_seconds)

subdir('live')
