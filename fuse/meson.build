# The mount itself.
fuse_room_lib = static_library('litefs-fuse',
  files('attributes.cc', 'commit_outcomes.cc',
        'database_jobs.cc', 'device.cc', 'errno_table.cc', 'file_locks.cc', 'hooks.cc',
        'local_files.cc', 'mount.cc', 'mount_client.cc', 'mount_point.cc', 'node_table.cc', 'node_table_local.cc',
        'notifier.cc', 'open_replies.cc', 'operations.cc', 'operations_directory.cc', 'operations_file_kind.cc', 'operations_former.cc',
        'operations_local.cc', 'operations_open.cc', 'operations_rename.cc', 'operations_table.cc',
        'pending_opens.cc', 'quiet_thread.cc', 'serving.cc'),
  dependencies: [sqlite_room_dep, env_dep, fuse_dep, threads_dep],
  include_directories: [lib_inc, top_inc],
  cpp_args: room_args + ['-DFUSE_USE_VERSION=314'])
fuse_room_dep = declare_dependency(link_with: fuse_room_lib,
  dependencies: [sqlite_room_dep, env_dep, fuse_dep], include_directories: [lib_inc, top_inc])

executable('litefs-passthrough', files('passthrough_main.cc'), dependencies: fuse_room_dep)

# The command line and what it needs to run an application; main.cc adds the mount.
cli_deps = [fuse_room_dep, node_dep, sqlite_dep, web_dep]
cli_lib = static_library('litefs-cli',
  files('cli.cc', 'cli_call.cc', 'cli_completion.cc', 'cli_config.cc', 'cli_help.cc', 'cli_log.cc', 'cli_lost.cc',
        'cli_mount.cc', 'cli_roles.cc', 'cli_status.cc', 'cli_table.cc', 'cli_transfer.cc', 'cli_verify.cc',
        'cli_change_log.cc', 'cli_databases.cc', 'cli_events.cc', 'cli_run.cc', 'blocking_http.cc', 'doctor.cc',
        'doctor_cluster.cc', 'doctor_machine.cc', 'http_transfer.cc', 'json_reader.cc', 'terminal.cc',
        'command.cc', 'delete.cc', 'exec.cc', 'export.cc', 'import.cc', 'import_source.cc', 'litefs_recovery.cc',
        'ltx.cc', 'lz4_frame.cc', 'migrate.cc', 'migrate_to_litefs.cc',
        'node_client.cc', 'process_group.cc', 'progress.cc', 'signals.cc', 'sqlite_connection.cc',
        'config_command.cc', 'doctor_start.cc', 'running_config.cc', 'service_manager.cc', 'trace_file.cc'),
  dependencies: cli_deps, include_directories: [lib_inc, top_inc])
cli_dep = declare_dependency(link_with: cli_lib, dependencies: cli_deps, include_directories: top_inc)

# The program.
litefs_exe = executable('litefs', files('copies_in.cc', 'database_hooks.cc', 'database_hooks_emptied.cc',
    'database_hooks_role.cc', 'database_hooks_virtual.cc', 'import_process.cc', 'main.cc'),
  dependencies: [cli_dep, fuse_room_dep, node_dep, proxy_dep, web_dep], include_directories: [lib_inc, top_inc], install: true)

# The program writes its own man pages and completion scripts, where it can run as a part of the build.
cli_documents = []
if meson.can_run_host_binaries() and get_option('b_sanitize') == 'none'
  cli_documents += custom_target('man-pages', output: 'man1', command: [litefs_exe, 'help', '-man', '@OUTPUT@'],
    install: true, install_dir: get_option('mandir'))
  foreach shell, to : {'bash': ['litefs.bash', 'bash-completion/completions'], 'zsh': ['_litefs', 'zsh/site-functions'],
                       'fish': ['litefs.fish', 'fish/vendor_completions.d']}
    cli_documents += custom_target(shell + '-completion', output: to[0], command: [litefs_exe, 'completion', shell],
      capture: true, install: true, install_dir: get_option('datadir') / to[1])
  endforeach
endif
