# Whole nodes, seen from outside.
test('web-api', python, args: files('api_test.py'), kwargs: web_settings)
test('client-files', python, args: files('client_files_test.py'), kwargs: web_settings)
test('recreate', python, args: files('recreate_test.py'), kwargs: web_settings)
if has_coordinators
  test('coordinators', with_consul, args: with_consul_args + [python.full_path(), files('coordinators_test.py')],
    kwargs: web_settings)
  test('identity', python, args: files('identity_test.py'), kwargs: web_settings)
endif
test('name-lookups', python, args: files('names_test.py'), kwargs: web_settings)
test('web-metrics', python, args: files('metrics_test.py'), kwargs: web_settings)
test('web-page', python, args: files('page_test.py'), suite: 'slow', kwargs: web_settings)

openapi_schemas = executable('openapi_schemas', files('openapi_schemas.cc'), dependencies: [web_dep, precompiled['roles']],
  override_options: test_options, cpp_args: test_args)
test('web-openapi', python, args: files('openapi_test.py'), depends: openapi_schemas, timeout: test_seconds,
  env: web_settings['env'] + ['LITEFS_OPENAPI_SCHEMAS=' + openapi_schemas.full_path()])
