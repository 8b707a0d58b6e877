fuse_sources += files(
  'attributes.cc',
  'device.cc',
  'errno_table.cc',
  'file_locks.cc',
  'io_mode_policy.cc',
  'mount_client.cc',
  'mount_point.cc',
  'node_table.cc',
  'notifier.cc',
  'open_replies.cc',
  'quiet_thread.cc',
  'serving.cc',
)
