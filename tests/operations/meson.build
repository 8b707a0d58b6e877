# What operators do to a running cluster, with whole nodes.
foreach name : ['authority', 'unknown_databases', 'lease_change', 'commit_outcome', 'busy_neighbour']
  test(name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach

test('broken-disks', has_coordinators ? with_consul : python, kwargs: with_extension,
  args: (has_coordinators ? with_consul_args + [python.full_path()] : []) + files('broken_disks_test.py'))
test('savepoints', python, args: files('savepoints_test.py'), kwargs: with_extension)
test('stored-settings', python, args: files('stored_settings_test.py'), kwargs: with_extension)
test('pools', python, args: files('pools_test.py'), kwargs: with_extension)
test('incidents', python, args: files('incidents_test.py'), kwargs: with_extension)
