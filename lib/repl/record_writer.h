// Writes one database's records to one replica as LOG frames, and says by COMMIT frames which of them may be applied
// and which are to be synced.
//
// Knows where the stream stands, also in the middle of a record. A record is written only if it follows exactly on the
// one before (TXID and checksum). Where records come from is the matter of its DatabaseSender. Thread rule: the loop's
// thread.
#pragma once

#include <algorithm>
#include <memory>
#include <string>

#include "repl/replica_link.h"
#include "repl/sent_ahead.h"

namespace litefs {

class RecordWriter {
 public:
  // What one database may have in the connection's queue from memory. The commits of all others wait behind it.
  static constexpr size_t kQueueShareBytes = 512u << 10;

  // `name`, the database's, outlives the writer.
  RecordWriter(PrimarySource& source, ReplicaLink& link, const std::string& name)
      : source_(source), link_(link), name_(name) {}

  // After the last whole record; before the first, where the replica stands.
  const Position& sent() const { return sent_; }
  void continue_from(const Position& position) { sent_ = position; }
  // Through where the log is committed, as far as told. A feed may read records before they are told: they do not count
  // as committed.
  TxId commit() const { return commit_; }
  void set_commit(TxId commit) { commit_ = commit; }
  // The replica is to sync its log, as soon as it has been sent this transaction.
  void want_sync(TxId through) { sync_wanted_ = std::max(sync_wanted_, through); }
  // Whether a record has been written in part.
  bool is_within_record() const { return record_bytes_sent_ != 0; }

  // On a new stream the replica has heard of no commit and no sync.
  void stream_begun() { commit_sent_ = sync_sent_ = TxId(); }
  // The next stream begins with a record's first piece.
  void stream_ended() {
    record_bytes_sent_ = 0;
    forget_ahead();
  }

  // Writes SpilledPages::pages, between two records. The next record leaves them out. False: no more fit.
  bool send_ahead(uint32_t stream_id, ByteView pages);
  // The next record leaves nothing out.
  void forget_ahead() { ahead_.reset(); }

  // Pieces that the replica has of that record on that stream are left out.
  void replica_holds(const wire::LogHeld& held) { held_ = held; }
  // Counts records that are about to be written from memory. False: they have to take turns, from the log.
  bool take_room(size_t bytes);

  // Writes a piece that was read from the log. kCorrupt: it does not follow, and nothing is written.
  Status send_piece(uint32_t stream_id, const FeedChunk& chunk, const FeedPiece& piece);
  // Writes a record of `batch` from memory. False: it does not follow, and nothing is written.
  bool send_record(uint32_t stream_id, const std::shared_ptr<const CommitBatch>& batch,
                   const CommitBatch::Record& record);
  // Writes a COMMIT if there is news of a commit or a sync, except within a record.
  void send_commit(uint32_t stream_id);

 private:
  bool follows(const RecordPlace& place) const;
  void write_piece(wire::LogPiece piece, TxId txid, std::shared_ptr<const void> owner);
  void record_sent(const RecordPlace& place);

  PrimarySource& source_;
  ReplicaLink& link_;
  const std::string& name_;
  Position sent_;
  uint64_t record_bytes_sent_ = 0;  // of a record that is not whole yet
  wire::LogHeld held_;
  std::unique_ptr<SentAhead> ahead_;  // null: nothing has been sent ahead of the next record
  size_t queued_bytes_max_ = 0;       // no more of the queue is this database's records from memory
  uint64_t queue_end_ = 0;            // the stream's bytes_written() at which they have all left
  TxId commit_;
  TxId commit_sent_;
  TxId sync_wanted_;
  TxId sync_sent_;
};

}  // namespace litefs
