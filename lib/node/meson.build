# A library of its own, so that a new commit compiles one line again. With --git-dir, as an unpacked archive may lie
# within another project's checkout.
build_commit_lib = static_library('litefs-commit',
  vcs_tag(input: 'build_commit.cc.in', output: 'build_commit.cc', command: ['sh', '-c',
    'git --git-dir="$0/.git" rev-parse --short=7 HEAD 2> /dev/null || true', meson.project_source_root()]),
  cpp_args: room_args, pic: true)
node_lib = static_library('litefs-node', files(
  'address_check.cc', 'apply_queue.cc', 'candidacy.cc', 'commit_gate.cc', 'data_formats.cc',
  'database_relay.cc', 'database_roles.cc',
  'deferred_jobs.cc', 'export_session.cc', 'export_stream.cc', 'first_sync.cc', 'followers.cc', 'housekeeper.cc',
  'identity.cc',
  'lease_fitness.cc',
  'lease_status.cc', 'local_files_status.cc', 'local_requests.cc', 'local_server.cc', 'log_feed.cc', 'node.cc',
  'node_file.cc', 'node_status.cc', 'other_nodes.cc', 'primary_role.cc', 'removals.cc', 'replica_lag.cc',
  'replica_role.cc', 'replica_source.cc', 'replica_trouble.cc', 'role_machine.cc', 'role_machine_peers.cc',
  'role_machine_primary.cc', 'role_parts.cc', 'role_requests.cc', 'roster.cc', 'roster_keeper.cc', 'start_role.cc',
  'static_lease.cc', 'status.cc', 'status_view.cc', 'succession.cc', 'survey.cc', 'tail_poller.cc', 'version.cc',
  'primary_repair.cc', 'scrubber.cc', 'start_checks.cc', 'verify_work.cc', 'watchers.cc'),
  dependencies: [config_dep, lease_dep, repl_dep, db_dep, env_dep], include_directories: [lib_inc, public_inc],
  link_with: build_commit_lib,
  cpp_args: room_args + ['-DLITEFS_BUILD_VERSION="' + meson.project_version() + '"'], pic: true)
node_dep = declare_dependency(link_with: node_lib, dependencies: [config_dep, lease_dep, repl_dep, db_dep, env_dep],
  include_directories: public_inc)
