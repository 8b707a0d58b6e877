# Unmodified applications, set up by docs/develop/recipes.md. `tests/run --full` installs what the suite 'full' needs.
foreach name, suite : {'temporal': ['slow'], 'gitea': ['slow', 'full'], 'redmine': ['slow', 'full'],
                       'jupyterhub': ['slow', 'full'], 'php_commits': ['slow']}
  test('application ' + name, python, args: files(name + '_test.py'), suite: suite, kwargs: web_settings)
endforeach
foreach name, suite : {'Django': ['slow'], 'SQLAlchemy': ['slow'], 'PHP': ['slow'], 'Rails': ['slow', 'full'],
                       'Drizzle': ['slow', 'full'], 'Go': ['slow', 'full']}
  test('recipe ' + name.to_lower(), python, args: [files('frameworks_test.py'), name], suite: suite,
    kwargs: web_settings)
endforeach
foreach name : ['Knex', 'Redmine', 'MediaWiki']
  test(name.to_lower() + ' on every node', python, args: [files('every_node_test.py'), name], suite: ['slow', 'full'],
    kwargs: web_settings)
endforeach
