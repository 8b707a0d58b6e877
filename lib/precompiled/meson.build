# With -Dprecompiled_headers=true, the targets that depend on precompiled[NAME] share one compiled header. meson's own
# cpp_pch would compile it again for each of them.
precompiled = {'base': [], 'db': [], 'node': [], 'roles': [], 'tests': [], 'none': []}
if not get_option('precompiled_headers')
  subdir_done()
endif

templates_lib = static_library('litefs-templates', 'templates.cc', include_directories: lib_inc, cpp_args: '-O1',
  pic: true)
library_parts += templates_lib
# Loops over the bytes of pages are too slow for the tests unless they are optimized.
precompiled += {'none': declare_dependency(compile_args: '-O1')}

compiled_headers = {}
# ninja knows when a header is out of date. clang's own check fails the build after apt has touched a system header.
trust_args = ['-Xclang', '-fno-validate-pch']
# Without that check a user's __COUNTER__ begins at 0 again, and doctest makes names of it.
counter_args = ['-Xclang', '-finitial-counter-value=1000000']
# Each header, and the one that it extends.
foreach name, header : {'base': ['base.h'], 'db': ['db.h', 'base'], 'node': ['node.h', 'base'],
                        'roles': ['roles.h', 'node'], 'tests': ['../../tests/precompiled.h', 'base']}
  # clang refuses a header that was compiled for another dialect than its user.
  compiled = custom_target(name + '.pch', input: header[0], output: name + '.pch', depfile: name + '.pch.d',
    command: [cpp.cmd_array(), '-O0', project_args, room_args, get_option('cpp_args'),
              get_option('b_sanitize') == 'none' ? [] : '-fsanitize=' + get_option('b_sanitize'),
              '-Wall', '-Wextra', get_option('werror') ? '-Werror' : [], '-I' + meson.project_source_root() / 'lib',
              header.length() == 2 ? trust_args + ['-include-pch', compiled_headers[header[1]]] : [],
              name == 'tests' ? counter_args + get_variable('doctest_args', []) : [],
              '-x', 'c++-header', '-fpch-instantiate-templates', '-MD', '-MF', '@DEPFILE@', '@INPUT@', '-o', '@OUTPUT@'])
  compiled_headers += {name: compiled}
  precompiled += {name: declare_dependency(sources: compiled, link_with: templates_lib,
    compile_args: room_args + trust_args + ['-include-pch', compiled.full_path()])}
endforeach
