test('model', python, args: files('authority_test.py'), env: python_env, timeout: test_seconds, priority: 1)
test('model-deep', python, args: [files('authority_test.py'), '--deep'], env: python_env, timeout: test_seconds,
  suite: ['slow', 'full'])
