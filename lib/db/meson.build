db_lib = static_library('litefs-db', files(
    'adoption.cc', 'adoption_former.cc', 'applier.cc', 'capture_gate.cc', 'committed_state.cc', 'control.cc',
    'backfill_check.cc', 'damage.cc', 'known_damage.cc', 'page_repair.cc', 'whole_comparison.cc', 'cut_off.cc',
    'database.cc', 'demotion.cc', 'directories.cc', 'divergence.cc', 'fence.cc', 'file_permissions.cc', 'foreign_writes.cc', 'frames_ahead.cc',
    'group_commit.cc', 'prepared_commit.cc',
    'history.cc', 'hot_journal.cc', 'incoming_records.cc', 'journal_capture.cc', 'litefs_layout.cc', 'log_repair.cc',
    'lost_state.cc', 'on_disk.cc', 'open_databases.cc', 'open_files.cc', 'page_copier.cc', 'page_difference.cc',
    'page_encoders.cc', 'page_reader.cc', 'page_sources.cc', 'page_sums.cc', 'page_verifier.cc',
    'past_positions.cc', 'paths.cc',
    'promotion.cc', 'recovery.cc', 'recovery_by_content.cc', 'rejected_files.cc', 'removal.cc', 'replica_files.cc', 'reserve.cc',
    'rest.cc', 'snapshot_codec.cc', 'snapshot_load.cc', 'snapshot_receiver.cc', 'status_board.cc', 'store.cc',
    'super_journal.cc', 'takeover.cc', 'transaction_recorder.cc', 'unseen_journal.cc', 'wal_capture.cc', 'wal_chain.cc',
    'wal_commits.cc', 'wal_index_use.cc', 'wal_tail.cc', 'wal_tail_chain.cc', 'wal_tail_unpublished.cc'),
  dependencies: [env_dep, changelog_dep, sqlite_room_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
db_dep = declare_dependency(link_with: db_lib, dependencies: [env_dep, changelog_dep, sqlite_room_dep])
