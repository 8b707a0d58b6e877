// What the replication sessions and the node that they serve ask of each other.
//
// Sessions never wait and never touch a file. What needs the disk is asked for with a `done`
// callback, which the implementer calls on the loop's thread, once, in a later turn (never from
// inside the call). A `done` that comes after its session, feed or snapshot is gone does no harm:
// sessions guard theirs. Destroying a feed or a snapshot cancels what it has under way. Thread
// rule: the loop's thread only, for every call in either direction.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/types.h"
#include "changelog/commit_batch.h"
#include "changelog/page_ranges.h"
#include "repl/wire_cluster.h"
#include "repl/wire_relay.h"
#include "repl/wire_turn.h"
#include "repl/wire_version.h"

namespace litefs {

// This node, as it introduces itself to a peer.
struct NodeIdentity {
  uint64_t cluster_id = 0;  // 0: a replica that has joined no cluster yet
  NodeId node;
  Epoch epoch;  // of a primary its own, of a replica the highest that it has seen
  std::string hostname;
  std::string url;  // where it is reached; empty: not known
  // Of a node that asks another one, as wire::Hello has them.
  uint8_t kind = wire::kKindReplication;
  bool is_candidate = false;
  bool takes_replica = false;
  DatabaseFilter filter{};
  wire::Software software{};
  std::string promoted{};
  bool is_read_replica = false;  // it neither votes nor leads, and nothing is stored of it
  std::string region{};
  std::optional<wire::Sharing> sharing{};
  std::string durability{};  // of a candidate (node/authority/voter_durability.h)
  uint64_t lease_digest = 0;  // node/cluster/stored_settings.h
};

// What a node has stored of epochs, as wire::Welcome has it.
struct EpochsSeen {
  Epoch seen{};
  NodeId seen_of{};
  Epoch synced{};
  uint64_t stamp = 0;
};

// Where a record stands in its database's history.
struct RecordPlace {
  TxId txid_first;
  Checksum before;
  Position after;
  uint64_t record_bytes = 0;
  bool drops = false;  // a drop record: nothing of this database follows

  // `drops` is false: in a log, a name's history goes on after a deletion.
  static RecordPlace of(const LogEntryInfo& info) {
    return {.txid_first = info.txid_first,
            .before = info.before,
            .after = info.position,
            .record_bytes = info.record_bytes};
  }
};

// ---- primary
// ----------------------------------------------------------------------------------------

struct PrimaryDatabase {
  std::string name;
  DatabaseId id;
  Position position;  // of its log; zero: no transaction yet
  // False: it is here, but cannot be read now (it is being opened, fenced, stopped). Replicas keep what
  // they have of it, and nothing else is said: id and position may not be known.
  bool readable = true;
  std::optional<Permissions> permissions{};  // of its file; nothing: not known
  std::optional<TxId> commit{};              // through which its log is committed; nothing: all of it
  std::optional<Position> last_real{};       // it has diverged, and its files have all commits through this position
  std::optional<Position> lost_at{};         // its file is gone, and its log ended at this position

  // Adds what the answer to a survey says of it (wire_cluster.h).
  void add_to_survey(std::vector<wire::DatabaseHeld>& answer) const {
    if (lost_at) answer.insert(answer.end(), {{name, DatabaseId(), position}, {name, DatabaseId(), *lost_at}});
    if (last_real) answer.push_back({name, DatabaseId(), *last_real});
    answer.push_back({name, readable ? id : DatabaseId(), position});
  }
};

// A part of one record in a feed. A record comes in one piece or in several, in order.
struct FeedPiece {
  RecordPlace place;
  uint64_t offset_bytes = 0;  // within the record
  ByteView bytes;             // not empty

  bool begins() const { return offset_bytes == 0; }
  bool ends() const { return offset_bytes + bytes.size() == place.record_bytes; }
};

struct FeedChunk {
  std::shared_ptr<const void> owner;  // keeps the pieces' bytes alive
  std::vector<FeedPiece> pieces;      // empty: the end of the log, for now
  uint64_t left_bytes = 0;            // of the log behind them
};

// A database's records after a position, from the disk.
class LogFeed {
 public:
  using ReadDone = std::function<void(Result<FeedChunk>)>;

  virtual ~LogFeed() = default;
  // About `bytes_max` bytes, at least one piece unless at the end; sees what had been appended
  // before the call. One read at a time. kNotFound: the log was trimmed away under the feed;
  // kDiverged: it was cut, the feed is to be opened again. Any other error is tried again later.
  virtual void read(size_t bytes_max, ReadDone done) = 0;
};

struct SnapshotChunk {
  Bytes bytes;  // may be empty in the last chunk
  // In place of bytes: the feed needs to know what the replica has, by SnapshotFeed::answer.
  std::optional<ChecksumRequest> question = std::nullopt;
  bool last = false;
  Position consistent_at;  // of the last chunk: records through it make the copy consistent
};

// A fuzzy copy of a database, begun at a position.
class SnapshotFeed {
 public:
  using ReadDone = std::function<void(Result<SnapshotChunk>)>;

  virtual ~SnapshotFeed() = default;
  // kBusy: the next pages cannot be had in the middle of a transaction; a later read goes on with
  // them.
  virtual void read(size_t bytes_max, ReadDone done) = 0;
  // The replica's sums, as many as the question's answer_sums(); before the next read.
  virtual void answer(std::vector<Checksum> sums) = 0;
};

struct SnapshotStart {
  DatabaseId id;
  Position start;  // records after it follow the copy
  uint64_t estimated_bytes = 0;
  uint32_t page_size = 0;
  Pgno size_pages = 0;
  std::unique_ptr<SnapshotFeed> feed;
  bool is_resumable = false;  // the feed compares in any case, as the replica may have a part of an earlier copy
};

// As long as it lives, retention keeps the records after a position (up to its own hard bound).
class LogHold {
 public:
  virtual ~LogHold() = default;
  // The replica has everything through `received`.
  virtual void advance(TxId received) = 0;
};

class PrimarySource {
 public:
  using FeedDone = std::function<void(Result<std::unique_ptr<LogFeed>>)>;
  using SnapshotDone = std::function<void(Result<SnapshotStart>)>;
  using SpilledDone = std::function<void(SpilledPages)>;

  virtual ~PrimarySource() = default;

  virtual NodeIdentity identity() = 0;
  // Whether this node is primary now; if not, where the primary is ("" when unknown).
  virtual bool is_primary(std::string* primary_url) = 0;
  // Whether it is not primary yet and is about to be.
  virtual bool is_starting() = 0;
  // All databases, as of now: from memory. Every change after this call must be told to the
  // sessions (PrimarySession::committed); telling what is in here already is harmless.
  virtual std::vector<PrimaryDatabase> databases() = 0;
  // One of them; nothing: there is no such database. From memory.
  virtual std::optional<PrimaryDatabase> database(const std::string& name) = 0;

  // From memory; asked for before open_feed or start_snapshot, so that nothing is trimmed in
  // between. May be null where the database is gone.
  virtual std::unique_ptr<LogHold> hold_log(const std::string& name, DatabaseId id, TxId after) = 0;
  // The records after `position` of the database that has this name and `id`; a replica claims to
  // stand there (zero: it has nothing). kNotFound: the log does not reach back to it; kDiverged: it
  // is not known to be in this database's history, or another database has the name now. Either
  // leads to a snapshot. Any other error is tried again later.
  virtual void open_feed(const std::string& name, DatabaseId id, const Position& position, FeedDone done) = 0;
  // `compares`: only pages that differ from the replica's are to be sent, so the feed asks for its
  // sums. kNotFound: there is no such database (any more).
  virtual void start_snapshot(const std::string& name, bool compares, SnapshotDone done) = 0;
  // Pages of the open transaction that follows `after`, behind its first `frames` frames. Answers the same `frames`
  // if there are none now. Only a source that calls PrimarySession::spilled() is asked.
  virtual void read_spilled(const std::string& /*name*/, const Position& /*after*/, uint32_t /*frames*/,
                            const SpilledDone& /*done*/) {}

  // Before replica_joined(). An error: a replica that holds these databases is refused.
  virtual Status check_replica(const NodeIdentity&, const std::map<std::string, wire::DatabaseHeld>&) { return {}; }
  // Behind replica_joined(): what the replica is to get, and what it holds, by name.
  virtual void replica_compared(NodeId /*replica*/, const std::vector<PrimaryDatabase>& /*listed*/,
                                const std::map<std::string, wire::DatabaseHeld>& /*held*/) {}
  // A piece of a record of this size, which takes several, is on its way to a replica.
  virtual void record_progressed(const std::string& /*name*/, uint64_t /*record_bytes*/) {}
  // A replica's stream has begun or ended.
  virtual void replica_joined(const NodeIdentity& replica) = 0;
  virtual void replica_left(const NodeIdentity& replica, const Status& why) = 0;
  // What a replica has of a database; goes up only, within one connection.
  virtual void replica_acked(NodeId replica, const std::string& name, TxId received, TxId durable) = 0;
  // A replica knows of a newer primary: this one should look whether it still is one.
  virtual void higher_epoch_seen(Epoch epoch, NodeId seen_by) = 0;
  // URLs of those that this node has had, as far as they are known.
  virtual std::vector<std::string> known_replicas() { return {}; }
  virtual EpochsSeen epochs_seen() { return {}; }
  // Another node says that it is the primary of this node's cluster. False: this node follows one of a higher epoch.
  virtual bool heard_of_primary(const NodeIdentity&) { return true; }

  // Whether this node has the lease, and will serve replicas in a moment: they wait for PeerServer::admit_waiting().
  virtual bool is_catching_up() { return false; }
  // Promises the candidate's epoch where it can (wire_cluster.h). An error: there is no answer now.
  virtual void promise(const NodeIdentity& /*candidate*/, std::function<void(const Status&)> /*done*/) {}
  // As whom this node, which is not the primary, serves a fetch or feeds a replica. The error says why it does not.
  virtual Result<NodeIdentity> feeds_as(const NodeIdentity&) { return Error(ErrorCode::kUnsupported, "it feeds none"); }
  virtual void replica_synced(NodeId, uint64_t /*stamp*/) {}
  // With each heartbeat of the replica.
  virtual void replica_disk(NodeId, bool /*has_trouble*/) {}
  virtual void handoff_wanted(NodeId) {}
  // How far this node is behind the primary. Nothing: that is not known.
  virtual std::optional<int64_t> lag_ms() { return 0; }
  virtual void turn(const NodeIdentity& /*replica*/, wire::Turn&&) {}
  // The connection over which the replica has asked for turns has ended.
  virtual void turns_ended(NodeId /*replica*/) {}
};

// ---- replica
// ----------------------------------------------------------------------------------------

struct DatabaseStart {
  std::string name;
  DatabaseId id;
  wire::DatabaseHow how = wire::DatabaseHow::kContinue;
  Position from;  // kContinue: where records begin
  wire::SnapshotReason reason = wire::SnapshotReason::kNew;
  // Stands for this start, for ReplicaSession::applied: another start of the same name has another
  // one.
  uint32_t stream_id = 0;
};

// A copy that begins.
struct IncomingSnapshot {
  Position start;
  uint64_t estimated_bytes = 0;
  uint32_t page_size = 0;
  Pgno size_pages = 0;
  bool compares = false;  // pages that do not come are as the sink has them now
};

struct IncomingPiece {
  bool begins = false;
  bool ends = false;
  uint64_t record_bytes = 0;
  bool committed = false;                     // the record may be applied
  std::optional<TxId> commit = std::nullopt;  // records through this one may be applied
  ByteView bytes;                             // valid during the call
  uint64_t held_bytes = 0;                    // in place of bytes: so many, which the sink has said that it holds
  const wire::LogSplice* splice = nullptr;    // in place of bytes; valid during the call
};

class ReplicaSession;

// Takes what the primary sends of each database.
//
// What the sink cannot take for one database it refuses by ReplicaSession::refuse_database(), also
// from inside these calls; the connection and the other databases go on. A sink whose queue is over
// its bound calls ReplicaSession::pause(), likewise, and resume() later.
class DatabaseSink {
 public:
  virtual ~DatabaseSink() = default;

  virtual void database_started(const DatabaseStart& start) = 0;
  // Of the primary's file: behind database_started, and when they change.
  virtual void permissions(const std::string& /*name*/, const Permissions&) {}
  virtual void log_piece(const std::string& name, const IncomingPiece& piece) = 0;
  // Between two records. A sink that cannot keep the bytes calls ReplicaSession::decline_ahead().
  virtual void ahead(const std::string& /*name*/, const wire::Ahead&) {}
  virtual void commit(const std::string& /*name*/, const wire::Commit&) {}
  virtual void snapshot_begin(const std::string& name, const IncomingSnapshot& snapshot) = 0;
  // Within a copy that compares: the answer goes to ReplicaSession::answer_sums; where there will be
  // none, the sink refuses the database, as the primary waits for it.
  virtual void sums_wanted(const std::string& name, const ChecksumRequest& question) = 0;
  virtual void snapshot_piece(const std::string& name, ByteView bytes) = 0;
  virtual void snapshot_end(const std::string& name, const Position& consistent_at) = 0;
  // Nothing more comes for this database under its present start: a record or snapshot that is not
  // whole does not count. Also called for each database at the end of a session (kOther).
  virtual void database_ended(const std::string& name, wire::EndReason reason, const std::string& text) = 0;
  // Where the primary stood at its last heartbeat, and through where records may be applied.
  virtual void primary_position(const std::string& name, const Position& position, TxId commit) = 0;
  // Everything that arrived together has been handed over: a place to pass collected work on.
  virtual void end_of_read() = 0;
};

// Takes what concerns the connection and the node as a whole.
class ReplicaSink {
 public:
  virtual ~ReplicaSink() = default;

  // Lives as long as this sink.
  virtual DatabaseSink& database_sink() = 0;
  virtual NodeIdentity identity() = 0;
  // All databases with the positions that records must continue from: everything received, also
  // what is not applied yet. From memory.
  virtual std::vector<wire::DatabaseHeld> databases() = 0;

  // A session was welcomed; `session` lives until session_ended. An error when this is not a
  // primary to follow (another cluster, an older epoch).
  virtual Status session_welcomed(ReplicaSession& session, const wire::Welcome& welcome) = 0;
  // A page of what the primary had when it welcomed us; before any database_started. Id zero: it cannot be read now.
  virtual Status primary_has(const wire::DatabasesHeld&) { return {}; }
  // Where the primary's other replicas are reached, all of them.
  virtual void other_replicas(const std::vector<std::string>&) {}

  // The primary refuses or grants a handoff.
  virtual void handoff(const wire::Handoff&) {}
  virtual void turn(const wire::Turn&) {}
  // Whether the primary should not count on this node as its successor.
  virtual bool has_disk_trouble() { return false; }
  // See wire_relay.h. After a referral the session ends.
  virtual void referred(const wire::Referral&) {}
  virtual void offered(const wire::Referral&) {}
  // A dial has failed, or a session has ended, and the connector will dial again. `is_expected`: the other node has
  // ended it in order, or is not ready yet.
  virtual void attempt_ended(const Error& /*why*/, bool /*is_expected*/) {}
  // The primary refused us, or said goodbye: perhaps there is another (urls may be empty).
  virtual void refused(const wire::Refuse& refuse) = 0;
  virtual void goodbye(const wire::Goodbye& goodbye) = 0;
  // The connection is over (success: in order); the session is about to go.
  virtual void session_ended(const Status& why) = 0;
};

}  // namespace litefs
