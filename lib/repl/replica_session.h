// The replica's side of one connection: introduces itself, hands what the primary sends to the
// sink, and acknowledges what the sink says it has. A state machine without waiting and without
// files.
//
// It checks the protocol (which stream id is in which state, that pieces add up to their record); what
// the records say, and whether they continue the sink's database, is the sink's to check. Thread
// rule: the loop's thread. The owner destroys a session after ended(), but not inside it.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/log.h"
#include "env/clock.h"
#include "env/net/stream.h"
#include "repl/round_trip.h"
#include "repl/session_interfaces.h"
#include "repl/session_times.h"

namespace litefs {

// How far a replica is behind with one database, as of the last heartbeat that named it.
struct ReplicaLag {
  Position primary;
  TxId received;  // as the sink said last
  uint64_t transactions = 0;
  uint64_t bytes = 0;  // of the primary's log that were still to be sent; a copy has a progress of its own
};

wire::Hello hello_of(const NodeIdentity& self);

class ReplicaSession {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void welcomed() = 0;
    virtual void ended(const Status& why) = 0;
  };

  ReplicaSession(ReplicaSink& sink, Owner& owner, Clock& clock, const Log& log, const SessionTimes& times,
                 std::unique_ptr<Stream> stream);
  ReplicaSession(const ReplicaSession&) = delete;
  ReplicaSession& operator=(const ReplicaSession&) = delete;

  void start(int64_t now_ms);
  void tick(int64_t now_ms);

  // The sink's queue is full, or has room again. The sink may still be handed the piece it is being
  // handed.
  void pause();
  void resume();
  // What the sink has of a database: acknowledged at the end of the turn. Goes up only. Only what
  // came under the present start may be told; a sink that learns it later, from a worker, names the
  // start by its stream id, and what belongs to an earlier one is ignored.
  void applied(const std::string& name, TxId received, TxId durable);
  void applied(uint32_t stream_id, TxId received, TxId durable);
  // What sums_wanted asked for, under the start that this stream id stands for; ignored when that is over.
  void answer_sums(uint32_t stream_id, std::vector<Checksum> sums);
  // The sink cannot take what comes for the database that this stream id stands for: it hears no more of it but
  // database_ended(), and the primary sends nothing until want_database() says what there is. Ignored when the start is
  // over.
  void refuse_database(uint32_t stream_id, const std::string& why);
  void want_database(const wire::DatabaseHeld& held);
  // The sink has the beginning of the record that is coming.
  void tell_held(const wire::LogHeld& held);
  // The sink keeps nothing of what has come ahead of that stream's next record.
  void decline_ahead(uint32_t stream_id);
  void tell_synced(uint64_t stamp = 0);
  void want_handoff();
  void tell(const wire::Turn& turn);
  // Sends it if it is news.
  void tell(const wire::RelayState& state);
  // Something is wrong with the connection itself: ends the session, saying why.
  void failed(const Error& error);
  // Says why and ends the session.
  void goodbye(wire::GoodbyeReason reason, const std::string& text);

  bool is_welcomed() const { return phase_ == Phase::kStreaming; }
  bool is_ended() const { return phase_ == Phase::kEnded; }
  const wire::Welcome& primary() const { return primary_; }
  const wire::Software& primary_software() const { return primary_software_; }
  const std::string& address() const { return stream_->peer(); }
  // Milliseconds since anything was heard from the primary, as of the last tick.
  int64_t unheard_ms() const { return watch_.unheard_ms(); }
  // The same without this node's own pauses.
  int64_t silence_ms() const { return watch_.silence_ms(); }
  // Whether the other node has refused only because it is not the primary, or not yet.
  bool was_refused_for_role() const { return was_refused_for_role_; }
  // Nothing for a database that the primary has not begun, or not named in a heartbeat.
  std::optional<ReplicaLag> lag(const std::string& name) const;
  // Whether the primary has begun every database that it can read.
  bool has_begun_all() const { return offered_.has_begun_all; }
  bool was_referred() const { return relaying_.was_referred; }
  const wire::SourceState& source_state() const { return relaying_.heard; }
  // Only a node with a region, or a read replica, measures it.
  std::optional<int64_t> round_trip_ms() const { return round_trip_ ? round_trip_->ms() : std::nullopt; }
  uint64_t bytes_read() const { return stream_->bytes_read(); }
  bool is_paused() const { return paused_; }

 private:
  enum class Phase { kWaiting, kStreaming, kEnded };
  enum class Stage { kLog, kBeforeSnapshot, kSnapshot };

  struct Entry {
    uint32_t stream_id = 0;
    std::string name;
    Stage stage = Stage::kLog;
    bool compares = false;                      // a snapshot in which only the difference comes
    bool refused = false;                       // the sink takes nothing of it
    std::optional<ChecksumRequest> question{};  // not answered yet
    uint64_t record_missing = 0;                // bytes of a record begun
    TxId received;
    TxId durable;
    bool ack_due = false;
    std::optional<Position> primary{};  // by heartbeat
    uint64_t left_bytes = 0;            // likewise
  };

  // What the primary has said of its databases as a whole.
  struct Offered {
    size_t listed = 0;
    bool has_begun_all = false;
  };

  // See wire_relay.h.
  struct Relaying {
    bool was_referred = false;
    std::set<std::string> held{};  // if the other node is a relay: the databases with pages that were named to it
    wire::SourceState heard{};
    wire::RelayState told{};
  };

  void received(ByteView data);
  void process();
  void send_heartbeat();
  Status dispatch(const wire::Frame& frame);
  Status on_welcome(const wire::Welcome& welcome);
  Status on_refuse(const wire::Refuse& refuse);
  Status on_referral(const wire::Referral& referral);
  Status on_ping(const wire::Ping& ping);
  Status on_databases_held(const wire::DatabasesHeld& page);
  Status on_database(const wire::Database& database);
  Status on_permissions(const wire::DatabasePermissions& said);
  Status on_log(const wire::LogPiece& piece);
  Status on_log_held(const wire::LogHeld& held);
  Status on_ahead(const wire::Ahead& ahead);
  Status on_log_splice(const wire::LogSplice& splice);
  Status on_commit(const wire::Commit& commit);
  Status on_snapshot_begin(const wire::SnapshotBegin& begin);
  Status on_sums_wanted(wire::SumsWanted wanted);
  Status on_snapshot_data(const wire::SnapshotData& data);
  Status on_snapshot_end(const wire::SnapshotEnd& end);
  Status on_database_end(const wire::DatabaseEnd& end);
  Status on_heartbeat(const wire::Heartbeat& beat);
  Status on_goodbye(const wire::Goodbye& goodbye);
  Result<Entry*> entry(uint32_t stream_id, Stage stage, const char* frame);
  void forget(Entry& entry, wire::EndReason reason, const std::string& text);
  void send_acks();
  template <class F>
  void send(const F& frame);
  void end(const Status& why);

  ReplicaSink& sink_;
  DatabaseSink& databases_;
  Owner& owner_;
  Clock& clock_;
  Log log_;
  SessionTimes times_;
  std::unique_ptr<Stream> stream_;
  Phase phase_ = Phase::kWaiting;
  bool paused_ = false;
  bool processing_ = false;
  wire::FrameReader reader_{wire::FrameReader::Preface::kExpected};
  wire::Welcome primary_;
  wire::Software primary_software_;

  int64_t heartbeat_sent_ms_ = 0;
  int64_t heartbeat_sent_ns_ = 0;  // by the clock, as the loop's time stands still during a read
  PeerWatch watch_;
  bool was_refused_for_role_ = false;
  Offered offered_;
  Relaying relaying_;
  std::optional<RoundTrip> round_trip_;

  std::unordered_map<uint32_t, std::unique_ptr<Entry>> by_stream_id_;
  std::unordered_map<std::string, Entry*> by_name_;
  uint32_t last_stream_id_ = 0;
  std::vector<uint32_t> acks_due_;
  Bytes scratch_;
};

}  // namespace litefs
