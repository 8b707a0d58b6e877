node_sources += files(
  'candidacy.cc',
  'database_roles.cc',
  'lease_fitness.cc',
  'role_machine.cc',
  'role_machine_peers.cc',
  'role_machine_primary.cc',
  'role_parts.cc',
  'role_requests.cc',
  'roster_keeper.cc',
)
