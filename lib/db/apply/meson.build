db_sources += files(
  'applier.cc',
  'deleted_states.cc',
  'divergence.cc',
  'incoming_records.cc',
  'last_state.cc',
  'lost_state.cc',
  'page_repair.cc',
  'replica_files.cc',
  'snapshot_codec.cc',
  'snapshot_load.cc',
  'snapshot_receiver.cc',
)
