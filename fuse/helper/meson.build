fuse_sources += files('mount_helper.cc')
