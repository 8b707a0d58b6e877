// Where a writer stands with its transaction. Thread rule: a plain value, any thread.
#pragma once

#include <functional>
#include <optional>

#include "env/file.h"
#include "sqlite/commit_frame.h"

namespace litefs {

struct CommitPoint {
  std::optional<uint64_t> frame_offset{};  // of the commit frame in the WAL; nothing: the journal is about to be final
  // Whether the writer still has its lock, where it can die without the caller. Null: it has.
  std::function<Status()> check_writer{};
  // Of a writer of a plain file: the header at `frame_offset`, and the WAL that it has open.
  WithheldHeader withheld{};
  std::optional<FileInfo> wal{};
};

}  // namespace litefs
