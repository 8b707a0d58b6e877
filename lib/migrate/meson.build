# `litefs migrate`: LiteFS's data directory and file formats. It is part of the program, not of liblitefs.
migrate_sources = files('litefs_recovery.cc', 'ltx.cc', 'lz4_frame.cc', 'migrate.cc', 'migrate_to_litefs.cc')
program_parts += static_library('litefs-migrate', migrate_sources, dependencies: [lz4_dep, vfs_dep, precompiled['node']],
  cpp_args: cold_args, override_options: unit_options[migrate_sources.length()])
