rooms += {'embed': {
  'sources': files('c_api.cc', 'cancellation.cc', 'current_owner.cc', 'directory_use.cc', 'embedded_node.cc',
    'events.cc', 'guests/guest_gate.cc', 'guests/guest_server.cc', 'importer_slot.cc', 'ipc_client.cc',
    'ipc_handlers.cc', 'ipc_protocol.cc', 'ipc_server.cc', 'local_gate.cc', 'node_access.cc', 'node_calls.cc',
    'process_exit.cc', 'remote_gate.cc', 'retrying_gate.cc', 'role_gate.cc', 'takeover.cc', 'vfs_sharing.cc'),
  'uses': ['hooks', 'services'],
  'is_cold': true,
  'precompiled': 'roles',
}}
