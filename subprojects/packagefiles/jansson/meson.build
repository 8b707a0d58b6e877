# jansson: static, and not installed.
project('jansson', 'c', version: '2.15.1', license: 'MIT')

configure_file(input: 'src/jansson_config.h.in', output: 'jansson_config.h',
  configuration: {'json_inline': 'inline', 'json_have_long_long': 1, 'json_have_atomic_builtins': 1,
                  'json_have_sync_builtins': 1,
                  'var': 'its'})  # a comment there has this one
# The C library prints real numbers, as in the releases before dtoa.c.
jansson_has = {'DTOA_ENABLED': 0, 'USE_URANDOM': 1}
foreach name : ['ATOMIC_BUILTINS', 'CLOSE', 'ENDIAN_H', 'FCNTL_H', 'GETPID', 'GETTIMEOFDAY', 'OPEN', 'READ', 'SCHED_H',
                'SCHED_YIELD', 'STDINT_H', 'SYS_PARAM_H', 'SYS_STAT_H', 'SYS_TIME_H', 'SYS_TYPES_H', 'UNISTD_H']
  jansson_has += {'HAVE_' + name: 1}
endforeach
configure_file(output: 'jansson_private_config.h', configuration: jansson_has)

jansson_inc = include_directories('.', 'src')
jansson_lib = static_library('jansson',
  'src/dump.c', 'src/error.c', 'src/hashtable.c', 'src/hashtable_seed.c', 'src/load.c', 'src/memory.c',
  'src/pack_unpack.c', 'src/strbuffer.c', 'src/strconv.c', 'src/utf.c', 'src/value.c', 'src/version.c',
  include_directories: jansson_inc, c_args: ['-w', '-DHAVE_CONFIG_H'],
  override_options: ['c_std=none', 'optimization=2', 'unity=off'], pic: true, install: false)
jansson_dep = declare_dependency(link_with: jansson_lib, include_directories: jansson_inc)
