# The rows that past transactions have changed: history, diff and undo. It is not cold, as applications wait while an
# undo works on its rows. Whoever links this also needs lib/sql.
rooms += {'history': {
  'sources': files('changed_keys.cc', 'computed_values.cc', 'diff.cc', 'history.cc', 'later_reads.cc',
    'later_writes.cc', 'lookups.cc', 'mistake.cc', 'mistake_reader.cc', 'past_walk.cc', 'rtree_rows.cc', 'shadow.cc',
    'table_undo.cc', 'undo.cc', 'undo_report.cc', 'undo_writer.cc', 'upkeep.cc'),
  'uses': ['backup', 'rows'],
  'precompiled': 'node',
}}
