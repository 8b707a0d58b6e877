#include "fuse/kernel/open_replies.h"

namespace litefs {

void fill_open_reply(const BackingFile& file, bool keep_cache, OpenReply* reply) {
  // Nothing is ever kept back for close to write.
  reply->open_flags = FOPEN_NOFLUSH;
  switch (file.mode()) {
    case IoMode::kCached:
    case IoMode::kUnhooked:
      if (keep_cache) reply->open_flags |= FOPEN_KEEP_CACHE;
      break;
    case IoMode::kDirect: reply->open_flags |= FOPEN_DIRECT_IO; break;
    case IoMode::kPassthrough:
      reply->open_flags |= kOpenPassthrough;
      reply->backing_id = file.backing_id();
      break;
  }
}

void fill_entry_reply(const struct stat& info, const FileNode& node, fuse_entry_out* reply) {
  reply->nodeid = node.id;
  fuse_attr& attributes = reply->attr;
  attributes.ino = node.id;
  attributes.size = static_cast<uint64_t>(info.st_size);
  attributes.blocks = static_cast<uint64_t>(info.st_blocks);
  attributes.atime = static_cast<uint64_t>(info.st_atim.tv_sec);
  attributes.atimensec = static_cast<uint32_t>(info.st_atim.tv_nsec);
  attributes.mtime = static_cast<uint64_t>(info.st_mtim.tv_sec);
  attributes.mtimensec = static_cast<uint32_t>(info.st_mtim.tv_nsec);
  attributes.ctime = static_cast<uint64_t>(info.st_ctim.tv_sec);
  attributes.ctimensec = static_cast<uint32_t>(info.st_ctim.tv_nsec);
  attributes.mode = info.st_mode;
  attributes.nlink = 1;
  attributes.uid = info.st_uid;
  attributes.gid = info.st_gid;
  attributes.blksize = static_cast<uint32_t>(info.st_blksize);
}

}  // namespace litefs
