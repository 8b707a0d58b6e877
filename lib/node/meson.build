# A library of its own, so that a new commit compiles one line again. With --git-dir, as an unpacked archive may lie
# within another project's checkout.
rooms += {'build_commit': {
  'sources': [vcs_tag(input: 'build_commit.cc.in', output: 'build_commit.cc', command: ['sh', '-c',
    'git --git-dir="$0/.git" rev-parse --short=7 HEAD 2> /dev/null || true', meson.project_source_root()])],
}}

node_sources = files(
  'bucket_follower.cc',
  'database_catalog.cc',
  'database_starter.cc',
  'housekeeper.cc',
  'node.cc',
  'output_gate.cc',
  'primary_repair.cc',
  'readiness.cc',
  'round_queue.cc',
  'run_ahead_limit.cc',
  'scrubber.cc',
  'status_reporter.cc',
  'unreadable_files.cc',
  'verify_work.cc',
)
subdir('authority')
subdir('core')
subdir('status')
subdir('cluster')
subdir('primary')
subdir('replica')
subdir('failover')
subdir('forward')
subdir('incidents')
subdir('admin')

rooms += {'node': {
  'sources': node_sources,
  'uses': ['build_commit', 'db', 'lease', 'repl'],
  'is_cold': true,
  'private': declare_dependency(compile_args: '-DLITEFS_BUILD_VERSION="' + meson.project_version() + '"'),
  'precompiled': 'roles',
}}
