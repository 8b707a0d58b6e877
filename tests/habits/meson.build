# What applications do to their databases, with plain SQLite as the judge.
test('habits', python, args: files('habits_test.py'), priority: 1, kwargs: web_settings)
test('habits-owner', python, args: files('owner_test.py'), kwargs: web_settings)
