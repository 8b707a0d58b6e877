node_sources += files(
  'decide.cc',
  'evidence.cc',
  'lineage.cc',
  'ranking.cc',
  'roster.cc',
)
