test_sqlite = executable('test_sqlite', files('child.cc', 'commit_frame_test.cc', 'deferred_close_test.cc',
  'header_test.cc', 'history.cc',
  'journal_test.cc', 'locks_test.cc', 'main.cc', 'sqlite_child.cc', 'tail_test.cc', 'tree_check_test.cc',
  'wal_attach_test.cc', 'wal_crash_test.cc', 'wal_index_test.cc', 'wal_test.cc', 'wal_writer_test.cc',
  'writer_child.cc', 'wal_pin_test.cc', 'writer_queue_test.cc'),
  dependencies: [sqlite_room_dep, sqlite_dep, test_doctest_dep],
  override_options: test_options, cpp_args: test_args)
test('sqlite', test_sqlite, suite: 'one-thread', timeout: test_seconds)
