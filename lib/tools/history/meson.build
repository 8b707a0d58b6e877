# The rows that past transactions have changed: `litefs history`, `diff` and `undo`. It is always optimized, as
# applications wait while an undo works on its rows.
program_parts += static_library('litefs-history',
  files('changed_keys.cc', 'diff.cc', 'history.cc', 'later_writes.cc', 'mistake.cc', 'past_walk.cc', 'shadow.cc',
    'table_undo.cc', 'undo.cc', 'undo_report.cc'),
  dependencies: [services_dep, sqlite_dep, precompiled['node']])
