db_sources += files(
  'applier.cc',
  'divergence.cc',
  'incoming_records.cc',
  'lost_state.cc',
  'replica_files.cc',
  'snapshot_codec.cc',
  'snapshot_load.cc',
  'snapshot_receiver.cc',
)
