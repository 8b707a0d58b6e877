# The application and what the benchmarks share with it are optimized, as programs are, and have nothing of ours that a
# sanitizer would look at: it would only take longer to start them, thousands of times.
application_options = ['b_sanitize=none'] + (get_option('optimization') == '0' ? ['optimization=1'] : [])
sql_helper_lib = static_library('test-sql', files('content.cc', 'sql.cc'), dependencies: sqlite_dep,
  include_directories: tests_inc, override_options: application_options)
sql_helper_dep = declare_dependency(link_with: sql_helper_lib, dependencies: sqlite_dep,
  include_directories: tests_inc)
workload_lib = static_library('test-workload', files('remake.cc', 'workload.cc', 'workload_reader.cc'),
  dependencies: sql_helper_dep, override_options: application_options)
system_app = executable('app', files('app.cc', 'poke.cc'), link_with: workload_lib, dependencies: sql_helper_dep,
  override_options: application_options)
system_folder = executable('folder', files('folder.cc'), override_options: application_options)
linked_app = executable('linked_app', files('linked_app.cc'), link_with: [workload_lib, liblitefs_shared],
  dependencies: [sql_helper_dep, threads_dep], include_directories: [tests_inc, public_inc])
linked_env = ['LITEFS_LINKED_APP=' + linked_app.full_path()]

cluster_lib = static_library('test-cluster',
  files('applications.cc', 'cluster.cc', 'janitor.cc', 'pages.cc', 'process.cc'),
  dependencies: [sql_helper_dep, xxhash_dep, precompiled['base']], include_directories: lib_inc,
  override_options: test_options, cpp_args: test_args)
cluster_dep = declare_dependency(link_with: cluster_lib, dependencies: [sql_helper_dep, xxhash_dep])

log_counters_lib = static_library('test-log-counters', files('log_counters.cc'),
  dependencies: [cluster_dep, changelog_dep, precompiled['base']], override_options: test_options, cpp_args: test_args)
# With the main() of the system tests.
system_test_lib = static_library('test-system', files('system_test.cc'), link_with: log_counters_lib,
  dependencies: [cluster_dep, changelog_dep, test_doctest_dep], override_options: test_options, cpp_args: test_args)
system_test_dep = declare_dependency(link_with: system_test_lib,
  dependencies: [cluster_dep, changelog_dep, test_doctest_dep])
