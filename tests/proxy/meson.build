# Real applications behind the proxies of mounted nodes. They test lib/http's server, too.
foreach name, suite : {'passing': [], 'routing': [], 'deploy': [], 'responses': [], 'standby': ['slow'],
                       'application': ['slow'], 'one_fault': [], 'scopes': [], 'load': ['slow'], 'failover': ['slow'],
                       'maintenance': ['slow']}
  test('proxy ' + name, python, args: files(name + '_test.py'), suite: suite, kwargs: web_settings)
endforeach
