db_sources += files(
  'applier.cc',
  'divergence.cc',
  'incoming_records.cc',
  'last_state.cc',
  'lost_pages.cc',
  'page_repair.cc',
  'proposals.cc',
  'replica_files.cc',
  'snapshot_codec.cc',
  'snapshot_load.cc',
  'snapshot_receiver.cc',
  'writer_loan.cc',
)
