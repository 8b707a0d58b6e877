# Nodes with TLS, seen from outside (secured.py).
security_settings = web_settings + {
  'depends': [litefs_exe, stepped_clock],
  'env': web_settings['env'] + ['LITEFS_STEPPED_CLOCK=' + stepped_clock.full_path()],
}
test('security-tls', python, args: [files('tls_test.py'), '--medium'], kwargs: security_settings)
test('security-tokens', python, args: [files('tokens_test.py'), '--medium'], kwargs: web_settings)
