# What users copy, run as they would run it.
if is_variable('example_guestbook')
  test_examples = executable('test_examples', files('examples_test.cc'), dependencies: [cluster_dep, test_main_dep],
    override_options: test_options, cpp_args: test_args)
  test('examples', test_examples, timeout: test_seconds, depends: [example_guestbook, example_kv],
    env: ['LITEFS_GUESTBOOK=' + example_guestbook.full_path(), 'LITEFS_KV=' + example_kv.full_path()])

  test('install', find_program('install_test.sh'),
    args: [meson.project_source_root(), meson.project_build_root(), test_examples],
    depends: [liblitefs_shared, liblitefs_static, litefs_program, cli_documents, test_examples],
    timeout: test_seconds)
  # It compiles the whole library once more.
  test('subproject', find_program('subproject_test.sh'), args: [meson.project_source_root(), test_examples],
    suite: ['slow', 'full'], timeout: test_seconds)
  test('linking', find_program('linking_test.sh'),
    args: [meson.project_source_root(), meson.project_build_root(), test_examples],
    depends: [liblitefs_shared, liblitefs_static, litefs_program, litefs_extension, cli_documents],
    timeout: test_seconds)
endif

test('failed-build', find_program('failed_build_test.sh'), args: meson.project_source_root() / '.ci/setup',
  timeout: test_seconds)

demo = meson.project_source_root() / 'examples/demo/run'
if is_variable('litefs_exe') and is_variable('example_kv')
  demo_env = ['LITEFS=' + litefs_exe.full_path(), 'LITEFS_KV=' + example_kv.full_path()]
  test('demo-no-root', find_program('demo_test.sh'), args: demo, env: demo_env,
    depends: [litefs_exe, example_kv, example_orders], timeout: test_seconds)
  # With a mount where this machine can have one.
  test('demo', find_program('bash'), args: demo, suite: 'slow', env: demo_env,
    depends: [litefs_exe, example_kv, example_orders], priority: 1, timeout: test_seconds)
endif

if is_variable('web_settings')
  if is_variable('example_orders')
    test('orders', python, args: files('orders_test.py'), timeout: test_seconds,
      depends: [litefs_exe, example_orders, liblitefs_shared],
      env: web_settings['env'] + ['LITEFS_ORDERS=' + example_orders.full_path(),
        'LITEFS_LIBRARY=' + liblitefs_shared.full_path()])
  endif
  test('live-list', python, args: files('live_list_test.py'), suite: 'slow', kwargs: web_settings)
  test('webapp', python, args: files('webapp_test.py'), suite: 'slow', kwargs: web_settings)
  test('webapp-deploy', python, args: files('webapp_deploy_test.py'), suite: ['slow', 'full'], kwargs: web_settings)
endif
