repl_sources = files(
  'database_sender.cc',
  'introduction.cc',
  'page_exchange.cc',
  'peer_server.cc',
  'primary_handshake.cc',
  'primary_session.cc',
  'record_writer.cc',
  'replica_connector.cc',
  'replica_link.cc',
  'replica_session.cc',
  'sender_set.cc',
  'snapshot_transfer.cc',
  'wire.cc',
  'wire_cluster.cc',
  'wire_stream.cc',
  'wire_version.cc',
)
rooms += {'repl': {
  'sources': repl_sources,
  'uses': ['changelog'],
}}
