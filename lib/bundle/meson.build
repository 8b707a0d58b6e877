# The self-contained program and extension of `.ci/package`: the objects of the ordinary ones, linked once more with
# static libraries.
bundle_args = {'dependencies': [curl_client_dep, openssl_dep, xxhash_dep], 'include_directories': lib_inc,
               'build_by_default': false, 'pic': true}
bundle_libs = [static_library('litefs-bundle', files('linked_curl.cc', 'linked_openssl.cc'), kwargs: bundle_args)]
if host_machine.cpu_family() == 'x86_64'
  bundle_libs += static_library('litefs-xxhash-dispatch', files('xxhash_dispatch.cc'), kwargs: bundle_args)
  bundle_libs += static_library('litefs-xxhash-avx2', files('xxhash_avx2.cc'), cpp_args: '-mavx2', kwargs: bundle_args)
endif
libc_data_lib = static_library('litefs-libc-data', files('libc_data.cc'), kwargs: bundle_args)
name_services_lib = static_library('litefs-name-services', files('name_services.cc'), kwargs: bundle_args)
if not get_option('bundle')
  subdir_done()
endif

# As arguments, because a target of meson would bring along the shared libraries that it depends on.
static_library_args = [liblitefs_static.full_path(), '-L' + curl_dep.get_variable('libdir')]
foreach name : ['curl', 'ssl', 'crypto', 'uv_a', 'zstd', 'xxhash', 'yaml', 'jansson', 'stdc++']
  static_library_args += '-l:lib' + name + '.a'
endforeach
static_library_args += ['-Wl,--gc-sections']

program_objects = []
foreach part : [litefs_exe, name_services_lib] + program_parts + bundle_libs
  program_objects += part.extract_all_objects(recursive: false)
endforeach
# Saves 0.7 MB. Debian 12's linker can do it only for x86.
packed_args = host_machine.cpu_family() == 'x86_64' ? ['-Wl,-z,pack-relative-relocs'] : []
executable('litefs', objects: program_objects, link_language: 'cpp',
  link_args: ['-static-pie', '-l:libfuse3.a', '-l:liblz4.a', '-l:libsqlite3-newest.a', packed_args,
              static_library_args],
  link_depends: liblitefs_static)

extension_objects = []
foreach part : [litefs_extension, libc_data_lib] + bundle_libs
  extension_objects += part.extract_all_objects(recursive: false)
endforeach
shared_module('litefs_vfs', name_prefix: '', objects: extension_objects, link_language: 'cpp',
  link_args: ['-static-libgcc', '-Wl,-z,nodelete', '-Wl,-z,defs',
              '-L' + (curl_dep.get_variable('libdir') / 'extension'),
              '-Wl,--version-script=' + (meson.project_source_root() / 'vfs/extension.map')] + static_library_args,
  link_depends: liblitefs_static)
