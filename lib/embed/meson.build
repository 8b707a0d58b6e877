embed_lib = static_library('litefs-embed', files(
  'c_api.cc', 'current_owner.cc', 'directory_use.cc', 'embedded_node.cc', 'events.cc', 'importer_slot.cc',
  'ipc_client.cc', 'ipc_handlers.cc', 'ipc_protocol.cc', 'ipc_server.cc', 'local_gate.cc', 'node_access.cc',
  'node_calls.cc', 'remote_gate.cc', 'retrying_gate.cc', 'role_gate.cc', 'guests/guest_gate.cc',
  'guests/guest_server.cc'),
  dependencies: services_dep, include_directories: [lib_inc, public_inc], cpp_args: cold_room_args, pic: true)
embed_dep = declare_dependency(link_with: [embed_lib, hooks_lib], dependencies: services_dep)
