project('liblitefs', 'cpp',
  version: '0.2.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: ['cpp_std=c++20', 'warning_level=3', 'buildtype=debugoptimized',
                    'default_library=both', 'b_lundef=false', 'b_ndebug=false',
                    'unity_size=1000'])

cpp = meson.get_compiler('cpp')
add_project_arguments('-D_GNU_SOURCE', '-D_FILE_OFFSET_BITS=64', '-fno-strict-aliasing', language: 'cpp')
if cpp.get_id() == 'clang'
  add_project_arguments('-Wthread-safety', language: 'cpp')
endif

# Those that the machine has not, or too old, come from subprojects/, as static libraries.
threads_dep = dependency('threads')
sqlite_dep = dependency('sqlite3', version: '>=3.40', include_type: 'system')
zstd_dep = dependency('libzstd', version: '>=1.5', include_type: 'system')
xxhash_dep = dependency('libxxhash', version: '>=0.8', include_type: 'system')
uv_dep = dependency('libuv', version: '>=1.44', include_type: 'system')
raft_dep = dependency('raft', version: ['>=0.22.1', '<0.23'], include_type: 'system')
fuse_dep = dependency('fuse3', version: '>=3.14', required: get_option('fuse'), include_type: 'system')
yaml_dep = dependency('yaml-0.1', version: '>=0.2', include_type: 'system')
jansson_dep = dependency('jansson', version: '>=2.10', include_type: 'system')
lz4_dep = dependency('liblz4', version: '>=1.9', include_type: 'system')
# Only the machine's: it gets the security updates.
openssl_dep = dependency('openssl', version: '>=3.0', include_type: 'system')
doctest_dep = dependency('doctest', version: '>=2.4', required: get_option('tests'), include_type: 'system')

# An application and liblitefs need one SQLite between them. So a static one is in programs, and not in liblitefs.so,
# which then takes the application's.
sqlite_headers_dep = sqlite_dep.partial_dependency(compile_args: true, includes: true)
sqlite_library_dep = sqlite_dep.type_name() == 'internal' ? sqlite_headers_dep : sqlite_dep

lib_inc = include_directories('lib')
top_inc = include_directories('.')
public_inc = include_directories('lib/include')

subdir('lib')
subdir('vfs')

liblitefs = both_libraries('litefs',
  link_whole: [base_lib, env_lib, tls_lib, auth_lib, config_lib, changelog_lib, sqlite_room_lib, db_lib, repl_lib,
               lease_lib, node_lib, build_commit_lib, backup_store_lib, backup_lib,
               http_lib, proxy_lib, web_lib, services_lib, embed_lib, sql_lib,
               vfs_lib, curl_client_lib, json_lib],
  dependencies: [openssl_dep, raft_dep, sqlite_library_dep, threads_dep, uv_dep, xxhash_dep, yaml_dep, zstd_dep],
  link_language: 'cpp',
  # nodelete: the thread of a name's look-up may outlive its node.
  link_args: ['-Wl,-z,nodelete', '-Wl,--version-script=' + (meson.current_source_dir() / 'lib/litefs.map')],
  link_depends: 'lib/litefs.map',
  version: meson.project_version(),
  # Programs load the library by this name. Releases only add to the interface, so the name stays.
  soversion: '0.1',
  install: true)
import('pkgconfig').generate(liblitefs, name: 'litefs', description: 'Replicated SQLite',
  requires: 'sqlite3 >=3.40', libraries_private: '-lstdc++', variables: {'extension': '${libdir}/litefs_vfs'})

# litefs_exe is the program with the mount. Tests that need a mount are left out if it is not defined.
subdir('lib/tools')
if fuse_dep.found()
  subdir('fuse')
endif
litefs_program = get_variable('litefs_exe', litefs_no_mount_exe)

# The program writes its own man pages and completion scripts, where it can run as a part of the build.
cli_documents = []
if meson.can_run_host_binaries() and get_option('b_sanitize') == 'none'
  cli_documents += custom_target('man-pages', output: 'man1', command: [litefs_program, 'help', '-man', '@OUTPUT@'],
    install: true, install_dir: get_option('mandir'))
  foreach shell, to : {'bash': ['litefs.bash', 'bash-completion/completions'], 'zsh': ['_litefs', 'zsh/site-functions'],
                       'fish': ['litefs.fish', 'fish/vendor_completions.d']}
    cli_documents += custom_target(shell + '-completion', output: to[0], command: [litefs_program, 'completion', shell],
      capture: true, install: true, install_dir: get_option('datadir') / to[1])
  endforeach
endif

if get_option('examples')
  subdir('examples')
endif
if get_option('tests')
  subdir('tests')
endif
