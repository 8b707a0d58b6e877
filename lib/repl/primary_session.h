// The primary's side of one connection: introductions, then every database to the replica and its
// acknowledgements back. A state machine without waiting and without files.
//
//   hello ──► (waiting) ──► databases held ──► streaming ──► ended
//
// A commit is sent from memory, in the turn in which it is told, to a replica that keeps up; the
// databases of one that does not are read from their logs, a few at a time and in turn, as its
// connection drains. So a replica costs the primary at most queue_bytes_max and a few reads,
// however slow it is. Thread rule: the loop's thread. The owner destroys a session after ended(),
// but not inside it.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "env/clock.h"
#include "repl/database_sender.h"
#include "repl/session_times.h"

namespace litefs {

inline constexpr size_t kSendQueueBytesMax = 4u << 20;
inline constexpr size_t kTurnsMax = 4;  // steps on the disk at a time, for one replica

struct PrimarySessionOptions {
  SessionTimes times;
  size_t queue_bytes_max = kSendQueueBytesMax;
};

// What the primary knows of a replica, for people.
struct ReplicaStatus {
  struct Database {
    std::string name;
    const char* state = "";
    std::string trouble;  // why nothing is sent; empty: no reason
    Position sent;
    Position latest;
    TxId received;
    TxId durable;
  };
  NodeIdentity replica;
  std::string address;
  int64_t connected_wall_ms = 0;
  uint64_t bytes_sent = 0;
  size_t queued_bytes = 0;
  std::vector<Database> databases;  // by name
};

// It has over 30 functions and 25 fields, as each message of the protocol has its own.
class PrimarySession final : private SenderContext {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // The replica was welcomed.
    virtual void joined(PrimarySession& session) = 0;
    virtual void ended(PrimarySession& session) = 0;
    // Of all sessions: one replica that comes again and again is a repeat.
    virtual RepeatLog& repeats() = 0;
  };

  // `stream`: the peer's preface has been read from it already.
  PrimarySession(PrimarySource& source, Owner& owner, Clock& clock, const Log& log,
                 const PrimarySessionOptions& options, std::unique_ptr<Stream> stream);
  ~PrimarySession() override = default;
  PrimarySession(const PrimarySession&) = delete;
  PrimarySession& operator=(const PrimarySession&) = delete;

  // `received` is what came behind the preface.
  void start(ByteView received, int64_t now_ms);
  void tick(int64_t now_ms);

  // Records were appended to the log of database `name` (told in order, and only once they can be
  // read from it). A name or id that is new begins a new database.
  void committed(const std::string& name, const std::shared_ptr<const CommitBatch>& batch);
  // The source has others for this database now.
  void permissions_changed(const std::string& name);
  void want_sync(const std::string& name, TxId through);
  void tell(const wire::Handoff& handoff) { send(handoff); }
  // Answers a HELLO that has waited for this node to catch up.
  void admit_waiting();
  // The replica hears of the others with the next heartbeat.
  void tell_replicas(std::vector<std::string> urls) { replicas_ = std::move(urls); }
  // Whether nothing of any database is still to be sent.
  bool has_sent_all() const;
  // Whether something of a log is still to be sent, and will be.
  bool is_sending_log() const;
  // Says why and ends the session.
  void goodbye(wire::GoodbyeReason reason, const std::string& text, const std::string& new_primary_url);

  bool is_streaming() const { return phase_ == Phase::kStreaming; }
  bool is_waiting() const { return phase_ == Phase::kWaiting && waiting_; }
  bool is_welcomed() const { return phase_ == Phase::kDatabasesHeld || is_streaming(); }
  bool is_ended() const { return phase_ == Phase::kEnded; }
  const std::string& url() const { return replica_.url; }
  NodeId replica() const { return replica_.node; }
  ReplicaStatus status() const;

 private:
  enum class Phase { kHello, kWaiting, kDatabasesHeld, kStreaming, kEnded };

  PrimarySource& source() override { return source_; }
  Stream& stream() override { return *stream_; }
  const Log& log() const override { return log_; }
  RepeatLog& repeats() override { return owner_.repeats(); }
  int64_t now_ms() const override { return now_ms_; }
  int64_t retry_ms() const override { return options_.times.database_retry_ms; }
  Epoch fed_epoch() const override { return fed_epoch_; }
  void acknowledged(const DatabaseSender& sender) override;
  bool has_room(size_t bytes) const override;
  uint32_t take_stream_id(DatabaseSender& sender) override;
  void give_back_stream_id(uint32_t stream_id) override;
  void want_turn(DatabaseSender& sender) override;
  void turn_done() override;

  void received(ByteView data);
  Status dispatch(const wire::Frame& frame);
  Status on_hello(const wire::Hello& hello);
  Status on_databases_held(wire::DatabasesHeld page);
  Status on_ack(const wire::Ack& ack);
  Status on_sums(wire::Sums sums);
  Status on_database_refused(const wire::DatabaseRefused& said);
  Status on_database_wanted(const wire::DatabaseWanted& wanted);
  Status on_goodbye(const wire::Goodbye& goodbye);
  LogLine line(LogLevel level, std::string_view message, const std::string& kind);
  void hear_of_primary(const wire::Hello& hello, const NodeIdentity& self);
  void answer_survey(const wire::Hello& hello);
  void admit_replica(const wire::Hello& hello, const NodeIdentity& self);
  void feed(const wire::Hello& hello);
  bool wants(const std::string& name) const;
  void welcome(const wire::Hello& hello, const NodeIdentity& self);
  void refuse(wire::RefuseCode code, const std::string& text, const std::string& primary_url);
  void begin_streaming();
  void say_unknown(const wire::DatabaseHeld& held);
  void say_what_is_here(const std::vector<PrimaryDatabase>& databases);
  void add_sender(const PrimaryDatabase& database, const wire::DatabaseHeld* held);
  void remove_sender(const std::string& name);
  void run_turns();
  // False: none was sent, as too much is queued.
  bool heartbeat();
  template <class F>
  void send(const F& frame) {
    scratch_.clear();
    frame.append_to(scratch_);
    if (wire::is_known_in(version_, scratch_)) stream_->write(ByteView(scratch_));
  }
  void end(const Status& why);

  PrimarySource& source_;
  Owner& owner_;
  Clock& clock_;
  Log log_;
  PrimarySessionOptions options_;
  std::unique_ptr<Stream> stream_;
  Phase phase_ = Phase::kHello;
  wire::FrameReader reader_{wire::FrameReader::Preface::kSeen};
  NodeIdentity replica_;
  uint64_t version_ = wire::kVersionMin;  // of the protocol, on this connection
  std::optional<wire::Hello> waiting_;
  Epoch fed_epoch_;
  std::unordered_set<std::string> fetched_;  // the databases of a fetch
  int64_t connected_wall_ms_ = 0;

  int64_t now_ms_ = 0;
  std::optional<std::vector<std::string>> replicas_;  // that this one is to hear of
  int64_t heartbeat_ms_ = 0;
  PeerWatch watch_;

  std::map<std::string, wire::DatabaseHeld> held_;  // while it is being told
  std::unordered_map<std::string, std::unique_ptr<DatabaseSender>> senders_;
  // Those that have something to tell or to do at the next heartbeat: the others may be many.
  std::unordered_set<DatabaseSender*> restless_;
  std::unordered_map<uint32_t, DatabaseSender*> by_stream_id_;
  uint32_t next_stream_id_ = 1;
  std::deque<DatabaseSender*> waiting_for_turn_;
  size_t turns_ = 0;
  bool running_turns_ = false;
  Bytes scratch_;
  std::shared_ptr<char> alive_ = std::make_shared<char>();  // callbacks watch it
};

}  // namespace litefs
