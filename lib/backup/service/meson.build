backup_sources += files(
  'backup_progress.cc',
  'backup_service.cc',
  'database_feed.cc',
  'fork_point.cc',
  'group_cut.cc',
  'node_positions.cc',
  'pack_uploader.cc',
  'snapshot_copy.cc',
  'snapshot_worker.cc',
  'stale_disk.cc',
  'successor_wait.cc',
  'upload_queue.cc',
)
