// The file DATA/raft: a node's term, vote and log, replaced as a whole by one write and one sync.
//
//   at 0             the mark: the sequence number (64) of a slot that has been synced, and its complement (64)
//   at 4096          the slot of even sequence numbers
//   at 4096 + 1 MiB  the slot of odd ones
//
//   slot  XXH3 (64) of the rest, "LFR1", the slot's size (32), sequence number (64), token (64),
//         id, term, vote, promise in ms, first index, entries (the notation of raft_state.h)
//
// The whole slot with the higher number counts. A write goes to the other slot, so a crash leaves the old image or the
// new one. The mark is written after the sync. It tells a slot that was damaged later from one that a crash has torn:
// going back to the older slot would then forget a vote.
//
// Thread rule: one thread at a time. The calls wait for the disk.
#pragma once

#include "lease/raft/raft_state.h"

namespace litefs {

class RaftFile {
 public:
  static constexpr uint64_t kFirstSlotOffsetBytes = 4096;
  static constexpr size_t kSlotBytes = 1u << 20;
  // Of each slot, so that a full disk still takes a log with two of the largest notes.
  static constexpr size_t kAllocatedBytes = 160u << 10;

  RaftFile(FileSystem& files, const std::string& data_dir) : files_(files), path_(data_dir + "/raft") {}

  // Reads the image, once and before any write. It is without a token where none was written. It is known to be
  // durable only after a write. kCorrupt: the file is damaged.
  Result<RaftImage> read();
  // Makes `image` durable. After an error the file has the old image or this one, and may be written again.
  Status write(const RaftImage& image);

 private:
  Status open_for_writing();

  FileSystem& files_;
  std::string path_;
  std::unique_ptr<File> file_;
  uint64_t sequence_ = 0;
  Bytes slot_read_;  // until the file is open for writing
};

}  // namespace litefs
