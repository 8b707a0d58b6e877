# Nodes with TLS, seen from outside (support/secured.py).
security_settings = web_settings + {
  'depends': [litefs_exe, stepped_clock],
  'env': web_settings['env'] + ['LITEFS_STEPPED_CLOCK=' + stepped_clock.full_path()],
}
test('security-tls', python, args: files('tls_test.py'), kwargs: security_settings)
test('security-tokens', python, args: files('tokens_test.py'), kwargs: web_settings)
test('security-outside', python, args: files('outside_test.py'), kwargs: web_settings)
if is_variable('example_guestbook')
  foreach name : ['defaults', 'front_ends']
    test('security-' + name.replace('_', '-'), python, args: files(name + '_test.py'), timeout: test_seconds,
      depends: [litefs_exe, litefs_extension, example_guestbook, example_kv],
      env: web_settings['env'] + ['LITEFS_EXTENSION=' + litefs_extension.full_path(),
        'LITEFS_GUESTBOOK=' + example_guestbook.full_path(), 'LITEFS_KV=' + example_kv.full_path()])
  endforeach
endif
test('security-credential', python, args: files('credential_test.py'), kwargs: with_extension)
test('security-matrix', python, args: files('matrix_test.py'), kwargs: web_settings)
test('security-checks', python, args: files('checks_test.py'), kwargs: web_settings)
