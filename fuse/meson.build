# The mount itself.
fuse_sources = []
subdir('kernel')
subdir('fs')
fuse_room_lib = static_library('litefs-fuse', fuse_sources,
  dependencies: [sqlite_room_dep, env_dep, fuse_dep, threads_dep],
  include_directories: [lib_inc, top_inc],
  cpp_args: room_args + ['-DFUSE_USE_VERSION=314'])
fuse_room_dep = declare_dependency(link_with: fuse_room_lib,
  dependencies: [sqlite_room_dep, env_dep, fuse_dep], include_directories: [lib_inc, top_inc])

executable('litefs-passthrough', files('passthrough_main.cc'), dependencies: fuse_room_dep)

# The command line and what it needs to run an application; main.cc adds the mount.
cli_deps = [fuse_room_dep, json_dep, lz4_dep, node_dep, sqlite_dep, web_dep]
cli_lib = static_library('litefs-cli', tools_sources, files('doctor_machine.cc', 'doctor_start.cc'),
  dependencies: cli_deps, include_directories: [lib_inc, top_inc])
cli_dep = declare_dependency(link_with: cli_lib, dependencies: cli_deps, include_directories: top_inc)

# The program.
program_sources = files('main.cc')
subdir('databases')
litefs_exe = executable('litefs', program_sources,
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
