# One container and a bucket: chosen paths, the lease in the bucket, and Litestream's set-ups.
foreach name : ['chosen', 'deploy', 'litestream']
  test('containers-' + name, python, args: [files(name + '_test.py'), '--medium'], kwargs: web_settings)
endforeach
# Python cannot load an extension that is built with a sanitizer.
if get_option('b_sanitize') == 'none'
  test('containers-lease', python, args: files('lease_test.py'), kwargs: with_extension)
endif
