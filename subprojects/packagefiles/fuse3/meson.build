# libfuse without fusermount3, examples and tests: static, and not installed.
project('fuse3', 'c', version: '3.14.0', license: 'LGPL-2.1-only')

cc = meson.get_compiler('c')
private = configuration_data()
private.set_quoted('PACKAGE_VERSION', meson.project_version())
foreach function : ['fork', 'pipe2', 'splice', 'utimensat', 'vmsplice']
  private.set('HAVE_' + function.to_upper(), cc.has_function(function, args: '-D_GNU_SOURCE'))
endforeach
private.set('HAVE_STRUCT_STAT_ST_ATIM', cc.has_member('struct stat', 'st_atim', prefix: '#include <sys/stat.h>'))
configure_file(output: 'fuse_config.h', configuration: private)
# The public one: names of functions carry no versions, which only a shared library needs.
configure_file(output: 'libfuse_config.h', configuration: configuration_data())

fuse3_lib = static_library('fuse3',
  'lib/buffer.c', 'lib/compat.c', 'lib/cuse_lowlevel.c', 'lib/fuse.c', 'lib/fuse_log.c', 'lib/fuse_loop.c',
  'lib/fuse_loop_mt.c', 'lib/fuse_lowlevel.c', 'lib/fuse_opt.c', 'lib/fuse_signals.c', 'lib/helper.c', 'lib/mount.c',
  'lib/mount_util.c', 'lib/modules/subdir.c',
  include_directories: include_directories('.', 'include', 'lib'),
  c_args: ['-w', '-fno-strict-aliasing', '-D_REENTRANT', '-DHAVE_LIBFUSE_PRIVATE_CONFIG_H', '-DFUSE_USE_VERSION=312',
           '-DFUSERMOUNT_DIR="' + get_option('prefix') / get_option('bindir') + '"'],
  dependencies: [dependency('threads'), dependency('dl')],
  override_options: ['c_std=none', 'optimization=2', 'unity=off'], pic: true, install: false)
fuse3_dep = declare_dependency(link_with: fuse3_lib, include_directories: include_directories('.', 'include'),
  dependencies: [dependency('threads'), dependency('dl')])
