# What other builds find the installed library by: its headers, the pkg-config file and the CMake package.
foreach name : ['litefs.h', 'litefs.hpp', 'node.hpp', 'operations.h', 'options.hpp', 'results.hpp', 'testing.hpp',
    'values.hpp', 'watch.h']
  install_headers('../include/litefs' / name, subdir: 'litefs')
endforeach
foreach name : ['connection.hpp', 'database.hpp', 'node.hpp', 'opened_node.hpp', 'settings.hpp']
  install_headers('../include/litefs/detail' / name, subdir: 'litefs/detail')
endforeach

# Of libuv, only the package libuv-static knows the archive's name: libuv_a.a before 1.45, and libuv.a since.
has_uv_static = uv_dep.type_name() == 'pkgconfig' and dependency('libuv-static', version: uv_dep.version(),
  method: 'pkg-config', required: false).found()

# What liblitefs.a needs of the machine, in the linker's order: the package for pkg-config, and the libraries for CMake.
# A library from subprojects/ is inside the archive. `a|b` are two names of one library.
static_packages = []
static_libraries = []
foreach needed : [
  [raft_dep, ['raft >=0.22.1', 'raft <0.23'], 'raft'],
  [uv_dep, has_uv_static ? 'libuv-static >=1.44' : 'libuv >=1.44', 'uv|uv_a'],
  [openssl_dep, 'openssl >=3.0', ['ssl', 'crypto']],
  [yaml_dep, 'yaml-0.1 >=0.2', 'yaml'],
  [jansson_dep, 'jansson >=2.10', 'jansson'],
  [llhttp_dep, 'libllhttp >=8.1', 'llhttp'],
  [zstd_dep, 'libzstd >=1.5', 'zstd'],
  [xxhash_dep, 'libxxhash >=0.8', 'xxhash'],
]
  if needed[0].type_name() != 'internal'
    static_packages += needed[1]
    static_libraries += needed[2]
  endif
endforeach
static_runtime = ['-lstdc++', '-lm', '-ldl', '-pthread']

import('pkgconfig').generate(liblitefs_shared, name: 'litefs', description: 'Replicated SQLite',
  requires: 'sqlite3 >=3.40', requires_private: static_packages, libraries_private: static_runtime,
  variables: {'extension': '${libdir}/litefs_vfs'})

cmake_values = {
  'version': meson.project_version(),
  'pointer_bytes': cpp.sizeof('void*'),
  'libdir': get_option('prefix') / get_option('libdir'),
  'includedir': get_option('prefix') / get_option('includedir'),
  'static_libraries': ' '.join(static_libraries),
  'static_runtime': ' '.join(static_runtime),
}
foreach file : ['litefs-config.cmake', 'litefs-config-version.cmake']
  configure_file(input: file + '.in', output: file, format: 'cmake@', configuration: cmake_values,
    install_dir: get_option('libdir') / 'cmake/litefs')
endforeach
