# One container and a bucket: chosen paths, deploys, Litestream's set-ups, and what happens to its directory.
foreach name : ['chosen', 'deploy', 'directory', 'litestream', 'modes', 'overlap', 'placed', 'stores', 'traced']
  test('containers-' + name, python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach
test('containers-lease', python, args: files('lease_test.py'), priority: 1, kwargs: with_extension)
test('containers-pair', python, args: files('pair_test.py'), priority: 1, kwargs: with_extension)
test('containers-outage', python, args: files('outage_test.py'), priority: 1, kwargs: with_extension)
