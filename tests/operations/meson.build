# What operators do to a running cluster, with whole nodes.
foreach name : ['authority', 'unknown_databases', 'lease_change', 'commit_outcome', 'busy_neighbour']
  test(name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach

test('broken-disks', python, args: files('broken_disks_test.py'), kwargs: with_extension)
test('pools', python, args: files('pools_test.py'), kwargs: with_extension)
test('incidents', python, args: files('incidents_test.py'), kwargs: with_extension)
