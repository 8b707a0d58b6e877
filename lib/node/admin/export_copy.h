// Runs both sides of an export (export_stream.h) within the node. Thread rule: a thread that may wait for a disk.
#pragma once

#include <functional>

#include "node/admin/export_stream.h"
#include "node/admin/pieces.h"

namespace litefs {

// `go_on` is told how many bytes come next, also 0 during a wait. Its error ends the copy.
inline Status copy_by_export(ExportSource& source, ExportReceiver& receiver, Runtime& runtime,
                             const std::function<Status(size_t bytes)>& go_on) {
  TRY(read_pieces({[&] { return source.next(); }}, runtime, [&](ByteView frames) -> Status {
    TRY(go_on(frames.size()));
    return receiver.take(frames);
  }));
  return receiver.finish();
}

}  // namespace litefs
