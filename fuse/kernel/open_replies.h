// The replies to OPEN and CREATE, written in full as libfuse 3.14 knows no passthrough. Thread rule: pure functions.
#pragma once

#include <fuse_lowlevel.h>
#include <sys/stat.h>

#include "fuse/kernel/node_table.h"
#include "fuse/kernel/protocol.h"

namespace litefs {

void fill_open_reply(const BackingFile& file, bool keep_cache, OpenReply* reply);
void fill_entry_reply(const struct stat& info, const FileNode& node, fuse_entry_out* reply);

// False: the kernel no longer wants the answer, so it will not send RELEASE or FORGET for it
// either.
template <class Reply>
bool send_reply(fuse_req_t request, const Reply& reply) {
  return fuse_reply_buf(request, reinterpret_cast<const char*>(&reply), sizeof reply) == 0;
}

}  // namespace litefs
