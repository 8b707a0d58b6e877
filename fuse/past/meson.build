fuse_sources += files('past_folder.cc', 'store_requests.cc')
