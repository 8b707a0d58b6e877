# Changed rows from changed pages. Whoever links this also needs lib/sql, which compiles sql_statement.cc.
rows_sources = files('btree_page.cc', 'decoder.cc', 'page_map.cc', 'page_overlay.cc', 'row_pairs.cc', 'row_text.cc',
  'schema.cc', 'table_layout.cc', 'tree_difference.cc', 'value.cc')
rooms += {'rows': {
  'sources': rows_sources,
  'uses': ['sqlite_room'],
}}
