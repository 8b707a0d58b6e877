test('http', executable('test_http', files('message_test.cc', 'parser_test.cc'),
  dependencies: [http_dep, test_main_dep], override_options: test_options, cpp_args: test_args),
  timeout: test_seconds, suite: 'one-thread')
