node_sources += files(
  'address_check.cc',
  'candidate_by_url.cc',
  'identity.cc',
  'other_nodes.cc',
  'primary_search.cc',
  'read_replica.cc',
  'start_checks.cc',
  'start_role.cc',
  'static_lease.cc',
  'stored_settings.cc',
  'succession.cc',
)
