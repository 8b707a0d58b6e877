# libfuse without fusermount3, io_uring, examples and tests: static, and not installed.
project('fuse3', 'c', version: '3.18.3', license: 'LGPL-2.1-only')

cc = meson.get_compiler('c')
private = configuration_data()
private.set_quoted('PACKAGE_VERSION', meson.project_version())
foreach function : ['pipe2', 'splice', 'statx', 'utimensat', 'vmsplice']
  private.set('HAVE_' + function.to_upper(), cc.has_function(function, args: '-D_GNU_SOURCE'))
endforeach
private.set('HAVE_STRUCT_STAT_ST_ATIM', cc.has_member('struct stat', 'st_atim', prefix: '#include <sys/stat.h>'))
# liblitefs reads and writes /dev/fuse itself, through fuse_session_custom_io(), which fails without this.
private.set('HAVE_CUSTOM_IO', true)
configure_file(output: 'fuse_config.h', configuration: private)
# The public one: names of functions carry no versions, which only a shared library needs.
version = meson.project_version().split('.')
configure_file(output: 'libfuse_config.h', configuration: {
  'FUSE_MAJOR_VERSION': version[0], 'FUSE_MINOR_VERSION': version[1], 'FUSE_HOTFIX_VERSION': version[2]})

fuse3_lib = static_library('fuse3',
  'lib/buffer.c', 'lib/compat.c', 'lib/cuse_lowlevel.c', 'lib/fuse.c', 'lib/fuse_log.c', 'lib/fuse_loop.c',
  'lib/fuse_loop_mt.c', 'lib/fuse_lowlevel.c', 'lib/fuse_opt.c', 'lib/fuse_signals.c', 'lib/helper.c', 'lib/mount.c',
  'lib/mount_util.c', 'lib/util.c', 'lib/modules/subdir.c',
  include_directories: include_directories('.', 'include', 'lib'),
  c_args: ['-w', '-fno-strict-aliasing', '-D_REENTRANT', '-DHAVE_LIBFUSE_PRIVATE_CONFIG_H', '-DFUSE_USE_VERSION=317',
           '-D_FILE_OFFSET_BITS=64', '-DFUSERMOUNT_DIR="' + get_option('prefix') / get_option('bindir') + '"'],
  dependencies: [dependency('threads'), dependency('dl')],
  override_options: ['c_std=none', 'optimization=2', 'unity=off'], pic: true, install: false)
fuse3_dep = declare_dependency(link_with: fuse3_lib, include_directories: include_directories('.', 'include'),
  dependencies: [dependency('threads'), dependency('dl')])
