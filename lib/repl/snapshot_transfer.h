// One snapshot, or one difference, on its way to a replica. Lives from SNAPSHOT_BEGIN until SNAPSHOT_END or a failure.
//
// Turns what the feed reads into frames, and brings the replica's checksums back to the feed. Its DatabaseSender
// decides when the next chunk is read, and sends the records that follow. Thread rule: the loop's thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "repl/replica_link.h"

namespace litefs {

class SnapshotTransfer {
 public:
  // A copy goes on at the next tick where a transaction's pages could not be read; after so long
  // without any it fails, and begins anew.
  static constexpr int64_t kPagesBusyMaxMs = 60'000;

  // What has to happen after a chunk.
  enum class Next { kRead, kWaitForPages, kWaitForSums, kDone };

  // Sends SNAPSHOT_BEGIN, and takes the feed of `start`.
  SnapshotTransfer(ReplicaLink& link, std::string name, uint32_t stream_id, SnapshotStart& start);

  // Asks the feed for the next chunk, which is to be handed to send().
  void read(SnapshotFeed::ReadDone done) { feed_->read(wire::kSnapshotPieceMax, std::move(done)); }
  // An error ends the transfer.
  Result<Next> send(Result<SnapshotChunk> chunk);
  // Hands the replica's checksums to the feed. False: they are no answer to the last question.
  bool take_sums(wire::Sums sums);
  // After kDone: the records through this position make the copy consistent.
  const Position& consistent_at() const { return consistent_at_; }

 private:
  Result<Next> wait_for_pages(const Error& why);

  ReplicaLink& link_;
  const std::string name_;
  const uint32_t stream_id_;
  const std::unique_ptr<SnapshotFeed> feed_;
  ChecksumRequest question_;
  std::optional<int64_t> pages_busy_since_ms_;
  Position consistent_at_;
};

}  // namespace litefs
