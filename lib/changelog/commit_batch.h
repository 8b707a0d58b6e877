// Transactions on their way from the database that captured them to the replicas. Thread rule: plain values.
#pragma once

#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/types.h"
#include "changelog/change_log.h"

namespace litefs {

// Records that have just become the end of one database's log: in order, without a gap.
struct CommitBatch {
  struct Record {
    LogEntryInfo info;
    Bytes bytes;
    bool drops = false;  // nothing of this database follows, under this name neither
  };
  DatabaseId id;
  Position before;
  Position after;
  // Through which the log is committed; nothing: all of it.
  std::optional<TxId> commit{};
  bool only_commits = false;  // its record has been told before, when it was prepared
  bool is_large = false;      // one transaction, which this node has captured and found too large for `records`
  // Empty: they are too large to be held in memory, and are in the log alone.
  std::vector<Record> records;
  size_t bytes = 0;  // of all records
};

// Pages that an open transaction has written into the WAL. They may never be committed, or not with these bytes.
struct SpilledPages {
  // No more frames are read at once than hold so many bytes of pages.
  static constexpr size_t kReadBytes = 224u << 10;

  Bytes pages{};        // each by append_record_page(), with a gap of 1
  uint32_t frames = 0;  // of the transaction, that have been read by now
};

}  // namespace litefs
