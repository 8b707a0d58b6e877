test_repl = executable('test_repl',
  files('ahead_test.cc', 'fixture.cc', 'fixture_replica.cc', 'handoff_test.cc', 'loop_test.cc', 'refusal_test.cc',
    'relay_choice_test.cc', 'replication_test.cc', 'wire_test.cc'),
  dependencies: [repl_dep, test_main_dep], override_options: test_options, cpp_args: test_args)
test('repl', test_repl, timeout: test_seconds)
