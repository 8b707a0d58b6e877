// One database's stream from the primary to one replica: from memory while the replica keeps up,
// else from the log on disk, or as a snapshot first. Whatever the source, a record is sent only if
// it follows exactly on the one sent before (TXID and checksum), so that there is neither a gap nor
// a duplicate.
//
//   opening ──► reading ──► live ──► opening …      (fell behind)
//      └─► starting snapshot ──► snapshot ──► opening
//                                 │    ▲
//                                comparing (waits for the replica's sums)
//   any ──► waiting (an error; tried again later) · refused (the replica cannot take it, until it asks
//           for it) · over (dropped, or not there)
//
// Everything that needs the disk is one asynchronous step, taken when the session gives the sender
// a turn. This class decides what is sent next; record_writer.h and snapshot_transfer.h write it.
// Thread rule: the loop's thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "repl/record_writer.h"
#include "repl/snapshot_transfer.h"

namespace litefs {

class DatabaseSender;

// What all senders of a session work with.
struct SenderContext {
  PrimarySource& source;
  ReplicaLink& link;
  int64_t retry_ms = 0;
  Epoch fed_epoch{};  // of the primary, where this node is a replica that feeds another one; else 0
};

// What the primary knows of one database of a replica, for people.
struct SenderStatus {
  std::string name;
  const char* state = "";
  std::string trouble;  // why nothing is sent; empty: no reason
  Position sent;
  Position latest;
  TxId received;
  TxId durable;
};

// What a sender asks of the set that it is in.
class SenderOwner {
 public:
  virtual ~SenderOwner() = default;
  // The replica is known to have what `sender` says.
  virtual void acknowledged(const DatabaseSender& sender) = 0;
  // A fresh stream id, which stands for this sender until it is given back.
  virtual uint32_t take_stream_id(DatabaseSender& sender) = 0;
  virtual void give_back_stream_id(uint32_t stream_id) = 0;
  // Asks for a turn: take_turn() is called when there is room.
  virtual void want_turn(DatabaseSender& sender) = 0;
  // The step that take_turn() began is over.
  virtual void turn_done() = 0;
};

class DatabaseSender {
 public:
  static constexpr size_t kReadBytes = 256u << 10;
  static constexpr int kRetryDoublingsMax = 4;

  enum class State {
    kAwaited,  // the database cannot be read yet: even its id may not be known
    kOpening,
    kReading,
    kLive,
    kStartingSnapshot,
    kSnapshot,
    kPagesBusy,
    kComparing,
    kWaiting,
    kRefused,
    kOver
  };

  // `held` is what the replica has under this name; null: nothing. A database that cannot be read now is
  // waited for, and the replica hears nothing of it until then.
  DatabaseSender(const SenderContext& context, SenderOwner& owner, const PrimaryDatabase& database,
                 const wire::DatabaseHeld* held);
  DatabaseSender(const DatabaseSender&) = delete;
  DatabaseSender& operator=(const DatabaseSender&) = delete;

  // `known`: the permissions that the source has just told, if any.
  void begin(const std::optional<Permissions>& known);
  // Instead of begin(): the replica has everything through `received` and cannot take more, as it says.
  void refused_by_replica(TxId received, const std::string& why);
  // Begins the next asynchronous step; the session hears of its end by turn_done().
  void take_turn();
  void committed(const std::shared_ptr<const CommitBatch>& batch);
  // Asks the replica to sync its log, as soon as it has been sent this transaction.
  void want_sync(TxId through);
  // As the source has them now. Where no stream is open, its beginning will.
  void send_permissions();
  // kCorrupt when the replica claims what it was not sent.
  Status acked(TxId received, TxId durable);
  // kCorrupt when this is no answer to what was asked.
  Status answered(wire::Sums sums);
  void replica_holds(const wire::LogHeld& held) { records_.replica_holds(held); }
  void tick();
  // Tells the replica that this stream is over.
  void end(wire::EndReason reason, const std::string& text);

  // The replica will hear of it as soon as there is a turn.
  bool is_to_begin() const {
    return stream_id_ == 0 && (state_ == State::kOpening || state_ == State::kStartingSnapshot);
  }

  bool has_sent_all() const { return state_ == State::kOver || (state_ == State::kLive && records_.sent() == latest_); }
  bool is_sending_log() const { return state_ == State::kOpening || state_ == State::kReading; }

  const std::string& name() const { return name_; }
  DatabaseId id() const { return id_; }
  State state() const { return state_; }
  uint32_t stream_id() const { return stream_id_; }
  // For AheadSender.
  RecordWriter& records() { return records_; }
  const Position& latest() const { return latest_; }
  TxId received() const { return received_; }
  TxId durable() const { return durable_; }
  bool in_turn() const { return in_turn_; }
  SenderStatus status() const;

  // Nothing will happen to it by time, nor before it is asked for something.
  bool is_at_rest() const { return state_ == State::kLive || state_ == State::kRefused; }
  // Nothing: no stream is open, or neither the position nor how much is left has changed since the last call.
  std::optional<wire::HeartbeatEntry> take_heartbeat_entry();

  bool waits_for_turn = false;  // the session's: it stands in the queue

 private:
  template <class T>
  std::function<void(Result<T>)> step(void (DatabaseSender::*next)(Result<T>));
  void opened(Result<std::unique_ptr<LogFeed>> feed);
  void read(Result<FeedChunk> chunk);
  void snapshot_started(Result<SnapshotStart> start);
  void snapshot_read(Result<SnapshotChunk> chunk);

  void look_for_database();
  void say_unknown();
  void go(State state);
  void announce(wire::DatabaseHow how, const std::optional<Permissions>& known = {});
  void snapshot_instead(const Error& why);
  void fail(const Error& error);
  void send_batch(const std::shared_ptr<const CommitBatch>& batch);
  void send_commit();
  void record_sent(bool drops);

  const SenderContext& context_;
  SenderOwner& owner_;
  std::string name_;
  DatabaseId id_;
  DatabaseId held_id_;
  bool readable_;
  State state_ = State::kOpening;
  uint32_t stream_id_ = 0;
  RecordWriter records_;
  Position latest_;       // of the database, as far as told
  Position read_target_;  // latest_ when the read under way was asked for
  uint64_t left_bytes_ = 0;  // of the log, as of the last read
  wire::SnapshotReason snapshot_reason_ = wire::SnapshotReason::kNew;
  bool compares_ = false;        // the replica has something that a snapshot can build on
  bool needs_snapshot_ = false;  // until its copy is sent and the log was opened behind it
  TxId received_;
  TxId durable_;
  std::string trouble_;
  int64_t retry_at_ms_ = 0;
  Backoff pause_{Backoff::Pause(context_.retry_ms), Backoff::Pause(context_.retry_ms << kRetryDoublingsMax)};
  bool changed_ = true;
  bool in_turn_ = false;
  std::unique_ptr<LogHold> hold_;
  std::unique_ptr<LogFeed> feed_;
  std::unique_ptr<SnapshotTransfer> snapshot_;
  std::shared_ptr<char> alive_ = std::make_shared<char>();  // callbacks watch it
};

}  // namespace litefs
