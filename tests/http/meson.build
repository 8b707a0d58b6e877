test('http', executable('test_http', files('message_test.cc', 'parser_test.cc'),
  dependencies: [http_dep, test_main_dep], override_options: test_options, cpp_args: test_args),
  timeout: test_seconds, suite: 'one-thread')

test('fuzz http', executable('fuzz_http', files('fuzz_http.cc', '../changelog/fuzz_main.cc'), dependencies: proxy_dep,
  include_directories: tests_inc, override_options: test_options, cpp_args: test_args),
  timeout: test_seconds, suite: 'one-thread')
