# A backend's program compiles these, and defines make_lease_fixture().
lease_contract_sources = files('contract.cc')

if has_coordinators
  # Runs the command that follows its arguments with a Consul, or has the test skipped.
  with_consul = find_program('with_consul')
  with_consul_args = [meson.current_build_dir() / 'consul-cache']
  servers_lib = static_library('test-servers', files('servers.cc', '../support/cpp/process.cc'),
    dependencies: [lease_dep, test_doctest_dep], override_options: test_options + ['unity=off'], cpp_args: test_args)
  servers_dep = declare_dependency(link_with: servers_lib, dependencies: [lease_dep, test_doctest_dep])

  test_coordinator = executable('test_coordinator', lease_contract_sources,
    files('coordinator_test.cc', 'coordinator_view_test.cc', 'http_relay.cc'),
    dependencies: servers_dep, override_options: test_options, cpp_args: test_args)
  test('lease-etcd', test_coordinator, args: 'etcd', timeout: test_seconds)
  test('lease-consul', with_consul, args: with_consul_args + [test_coordinator, 'consul'],
    timeout: test_seconds)
endif

test_raft = executable('test_raft', lease_contract_sources, files('lease_thread_test.cc', 'raft_test.cc'),
  dependencies: [lease_dep, test_main_dep], override_options: test_options, cpp_args: test_args)
test('lease-raft', test_raft, timeout: test_seconds)

test('lease-static', executable('test_static', lease_contract_sources, files('static_test.cc'),
  dependencies: [node_dep, test_main_dep], override_options: test_options, cpp_args: test_args), timeout: test_seconds)

test_raft_simulation = executable('test_raft_simulation',
  files('raft_claims_test.cc', 'raft_format_test.cc', 'raft_simulation.cc', 'raft_simulation_test.cc'),
  dependencies: [lease_dep, test_main_dep], override_options: test_options, cpp_args: test_args)
test('lease-raft-simulation', test_raft_simulation, suite: 'one-thread', timeout: test_seconds)
