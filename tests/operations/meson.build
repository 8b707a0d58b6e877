# What operators do to a running cluster, with whole nodes (web/fixture.py).
foreach name : ['pools', 'unknown_databases', 'lease_change', 'commit_outcome']
  test(name.replace('_', '-'), python, args: [files(name + '_test.py'), '--medium'], kwargs: web_settings)
endforeach
