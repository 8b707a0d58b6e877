changelog_sources = files('change_log.cc', 'log_cursor.cc', 'log_inspection.cc', 'log_recovery.cc', 'page_codec.cc',
  'record.cc', 'segment.cc')
# A library that is built for every x86 uses SSE2 alone, but for its functions that ask the processor.
changelog_args = []
if xxhash_dep.type_name() != 'internal' and cpp.has_function('XXH3_64bits_withSeed_dispatch',
    prefix: '#include <xxh_x86dispatch.h>', dependencies: xxhash_dep)
  changelog_args += '-DLITEFS_HAS_XXH_DISPATCH'
endif
rooms += {'changelog': {
  'sources': changelog_sources,
  'uses': ['env'],
  'dependencies': [zstd_dep, xxhash_dep],
  'private': declare_dependency(compile_args: changelog_args),
  'precompiled': 'none',
}}
