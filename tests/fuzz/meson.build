fuzz_sources = files('auth_targets.cc', 'backup_targets.cc', 'changelog_targets.cc', 'http_targets.cc',
  'local_targets.cc', 'main.cc', 'raft_targets.cc', 'repl_targets.cc', 'rows_targets.cc', 'sqlite_targets.cc')

if '-fsanitize=fuzzer-no-link' not in get_option('cpp_args')
  test('fuzz', executable('test_fuzz', fuzz_sources, dependencies: [cli_dep, precompiled['roles']],
    include_directories: tests_inc, override_options: test_options, cpp_args: test_args),
    args: meson.current_source_dir(), suite: 'one-thread', timeout: test_seconds)
  subdir_done()
endif

# The build of `run`. Of the large libraries it compiles only the parsers, and the linker drops what no target calls.
fuzzed_sources = []
foreach file : ['backup/format/catalog', 'backup/format/format_object', 'backup/format/index_codec',
    'backup/format/object_id', 'backup/format/timeline', 'backup/read/restore_plan', 'backup/write/retention',
    'db/state/paths', 'config/hostname', 'db/apply/snapshot_codec', 'db/apply/snapshot_load', 'db/state/page_sums',
    'embed/ipc_protocol', 'node/admin/export_stream', 'node/authority/roster',
    'proxy/cookie', 'proxy/rewrite', 'migrate/ltx', 'migrate/lz4_frame']
  fuzzed_sources += files('../../lib' / file + '.cc')
endforeach
executable('fuzz', fuzz_sources, fuzzed_sources, rows_sources, sql_sources,
  dependencies: [auth_dep, http_dep, lease_dep, lz4_dep, repl_dep, sqlite_dep, sqlite_room_dep],
  include_directories: [tests_inc, public_inc],
  override_options: ['unity=off'], cpp_args: '-DLITEFS_LIBFUZZER',
  link_args: ['-fsanitize=fuzzer', '-Wl,--gc-sections,-z,start-stop-gc'])
