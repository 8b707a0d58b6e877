# The backup. Suites that need MinIO (minio.py) are skipped without it.
store_driver = executable('store_driver', files('store_driver.cc'),
  dependencies: [backup_store_dep, precompiled['base']], override_options: test_options, cpp_args: test_args)
test('backup-stores', python, args: files('stores_test.py'), timeout: test_seconds, depends: store_driver,
  env: python_env + ['LITEFS_STORE_DRIVER=' + store_driver.full_path()])
cloud_settings = web_settings + {'depends': [litefs_exe, store_driver],
  'env': web_settings['env'] + ['LITEFS_STORE_DRIVER=' + store_driver.full_path()]}
test('backup-cloud-stores', python, args: files('cloud_stores_test.py'), kwargs: cloud_settings)
test('backup-azurite', python, args: files('azurite_test.py'), suite: ['slow', 'full'], kwargs: cloud_settings)
test('backup-commands', python, args: files('commands_test.py'), kwargs: web_settings)
test('backup-settings', python, args: files('settings_test.py'), kwargs: web_settings)
test('backup-store-trial', python, args: files('store_trial_test.py'), kwargs: web_settings)
test('backup-watch', python, args: files('watch_test.py'), kwargs: web_settings)
foreach name : ['upload', 'chaos', 'erase']
  test('backup-' + name, python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach
test('backup-maintenance', python, args: files('maintenance_test.py'), kwargs: web_settings + {
  'depends': [litefs_exe, stepped_clock],
  'env': web_settings['env'] + ['LITEFS_STEPPED_CLOCK=' + stepped_clock.full_path()]})

test('backup-past', python, args: files('past_test.py'), kwargs: with_extension)
test('backup-restorable', python, args: files('restorable_test.py'), kwargs: with_extension)
if has_coordinators
  foreach name : ['bootstrap', 'disaster', 'own_files']
    test('backup-' + name.replace('_', '-'), with_consul,
      args: with_consul_args + [python.full_path(), files(name + '_test.py')], kwargs: with_extension)
  endforeach
endif
