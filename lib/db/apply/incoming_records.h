// Records that a replica gets from its primary. Every record goes to the log first; Applier brings it into the files.
// While a copy is on its way they complete that. Nothing in them is trusted.
//
// Thread rule: any thread. Takes the capture mutex.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "db/apply/snapshot_receiver.h"

namespace litefs {

class IncomingRecords {
 public:
  IncomingRecords(CommittedState& state, Applier& applier, SnapshotReceiver& snapshot)
      : state_(state), env_(state.env), paths_(state.paths), applier_(applier), snapshot_(snapshot) {}

  // Appends records (whole, in order, from the database's position on) to the log and applies them as one WAL
  // transaction. kDiverged or kCorrupt: nothing was applied. kBusy and kTimedOut: they are in the log, and the next
  // call (with none, too) applies them. `commit`: those behind it stay in the log until a later call commits them;
  // nothing: all are committed. `defers`: all of them stay in the log until the next call.
  Status apply(const std::vector<Bytes>& records, std::optional<TxId> commit = std::nullopt, bool defers = false);
  // Brings the log to the device.
  Status sync();
  // One record too large for memory: in pieces, then applied from the log.
  Status begin_large();
  // In place of begin_large() and the first append_large(). Answers how many bytes of the record are here: more than
  // the piece, if the record that suspend_large() or a crash has left begins with the same piece.
  Result<uint64_t> resume_large(ByteView first_piece);
  // In place of append_large(), for a piece that is here. kCorrupt: it is not.
  Status skip_large(uint64_t bytes);
  Status append_large(ByteView piece);
  Status finish_large(std::optional<TxId> commit = std::nullopt);
  void abort_large();
  // As abort_large(), but keeps what has come.
  void suspend_large();
  // An empty file without a name, for pages that come ahead of their record. Takes no mutex.
  Result<std::unique_ptr<File>> open_scratch();

  // Whether neither a record nor a copy has come in part.
  bool is_idle() REQUIRES(capture_mutex) { return !incoming_ && !snapshot_.is_loading(); }

 private:
  // Whether the record is here, as after a reconnection. kDiverged: another one is in its place.
  Result<bool> have_already(RecordReader& reader) REQUIRES(capture_mutex);
  Status take_large(std::optional<TxId> commit) REQUIRES(capture_mutex);
  void take_id(const RecordReader& first) REQUIRES(capture_mutex);
  void pass_on(const std::vector<ChangeLog::Entry>& entries) REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  Applier& applier_;
  SnapshotReceiver& snapshot_;
  std::unique_ptr<File> incoming_ GUARDED_BY(capture_mutex);  // a large record on its way
  uint64_t incoming_bytes_ GUARDED_BY(capture_mutex) = 0;
};

}  // namespace litefs
