// A replica's side of the node (repl/session_interfaces.h: ReplicaSink): introduces this node to a primary, decides
// whether that primary may be followed, and tells it when this node has caught up.
//
// Its parts find and dial the primary (replica_source.h), take what comes for each database (database_receiver.h), show
// the databases to applications (first_sync.h), and measure the lag (lag_tracker.h). Thread rule: the loop's thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "db/store.h"
#include "env/net/loop.h"
#include "env/worker_pool.h"
#include "node/authority/ranking.h"
#include "node/core/node_file.h"
#include "node/core/retried_writes.h"
#include "node/replica/catch_up.h"
#include "node/replica/database_receiver.h"
#include "node/replica/first_sync.h"
#include "node/replica/lag_tracker.h"
#include "node/replica/relay_service.h"
#include "node/replica/replica_source.h"
#include "repl/turn_link.h"

namespace litefs {

struct ReplicaRoleOptions {
  NodeIdentity self;  // but for ids and epoch
  // The lease says who is the primary and which cluster it is, and the primary has looked for every transaction.
  bool is_elected = false;
  ApplyQueue::Pace pace = ApplyQueue::Pace::kAtOnce;
  bool stamps_disk = false;  // commits may wait for a quorum
  std::string primary_url;
  // As the configuration names the primary; empty: it names this node. Asked in turns with the other, while neither
  // answers.
  std::string configured_url;
  int64_t primary_wait_ms = 0;
  int64_t reconnect_max_ms = kBackoffMaxMs;
  std::function<void()> welcomed;  // a session has begun
  std::function<void()> ready;  // first_sync() is
  std::function<void()> changed;         // connected() or has_caught_up()
  std::function<void()> source_changed;  // replicas that this one feeds have to begin anew
  std::function<void(const wire::Handoff&)> handoff;
  std::function<void(const wire::Turn&)> turn = [](const wire::Turn&) {};
  std::function<void()> session_ended = [] {};  // of the connection that carries the turns
  std::function<size_t()> count_fed = [] { return 0; };
  std::function<bool()> has_disk_trouble = [] { return false; };
};

// Syncs the logs, and stores that this node has all that the primary of `epoch` began with. Writes to the disk.
Status note_synced(Store& store, NodeFile& node, Epoch epoch);

class ReplicaRole final : public ReplicaSink {
 public:
  ReplicaRole(Store& store, NodeFile& node, const NodeThreads& threads, Clock& clock, Random& random, const Log& log,
              const ReplicaRoleOptions& options);

  // Follows this primary from here on. At first nobody is followed.
  void follow(const std::string& primary_url);
  // For a candidate: takes these databases from a node that has promised its epoch, until leave().
  void fetch(const std::string& url, const std::set<std::string>& names);
  // Whether this node has all that the other one had when the session began.
  bool has_caught_up() const { return connected() && catch_up_.is_done(); }
  // For how long nothing has been taken, or been worked on.
  int64_t still_ms() const { return receiver_.still_ms(); }
  // Whether there is a connection, on which no more than two heartbeats are missing.
  bool hears_source() const { return connected() && source_.session()->silence_ms() < 3 * kHeartbeatMs; }
  void want_handoff();
  // kBusy: there is no connection to the primary. kReadOnly: it is too old. kCancelled: this node catches up to be it.
  Status tell(const std::vector<wire::Turn>& frames);
  // This node has become the primary.
  void forget_primary();
  // For what is taken from the bucket: as LagTracker's; applications may begin.
  void had_all_at(int64_t time_ms) { lag_.had_all_at(time_ms); }
  void become_ready() {
    first_sync_.set_ready();
    options_.ready();
  }
  // Brings databases that exist at start to where they can be read (attach), in the background.
  void attach_all() { receiver_.attach_all(); }
  // What is here of a database is no state of the primary's any more, and it has to be asked what differs.
  void files_changed(const std::string& name, const Error& why) { receiver_.files_changed(name, why); }
  void stop();
  // Ends the connection, and follows nobody until follow().
  void leave();
  // On which jobs may still have something to apply.
  std::vector<std::shared_ptr<Strand>> strands() const { return receiver_.strands(); }
  // Where each database stood when the primary stopped in order, having sent everything. Nothing: it has not.
  const std::optional<Positions>& stopped_at() const { return stopped_at_; }
  // To be called several times a second.
  void tick();
  // Renews the disk's stamp (node/authority/disk.h) if that is due. To be called several times a second, in any role.
  void renew_stamp(bool is_primary);
  const FirstSync& first_sync() const { return first_sync_; }

  // Known after the first welcome.
  std::optional<wire::Welcome> primary() const { return primary_; }
  bool connected() const { return source_.session() != nullptr; }
  // The relay that feeds this node, or is about to. Nothing: there is none.
  const std::optional<wire::Referral>& referral() const { return source_.referral(); }
  bool is_read_replica() const { return options_.self.is_read_replica; }
  bool is_referred() const { return referral().has_value(); }
  // To the node that feeds this one.
  std::optional<int64_t> round_trip_ms() const;
  // An error: this node does not feed that replica. kBusy: not yet.
  Status check_fed(const NodeIdentity& replica);
  // The primary answers, and the two nodes do not agree that this one follows it: connector_status() says why.
  bool is_refused() const { return !is_accepted_ && source_.status().refused; }
  // Two nodes that are both primary, which answered at one URL; empty: none.
  const std::string& detail() const { return two_primaries_; }
  ReplicaConnector::Status connector_status() const { return source_.status(); }
  std::optional<ReplicaLag> lag(const std::string& name) const { return lag_.lag(name); }
  // Databases that take nothing from the primary now, and why; some may not be in the store.
  std::map<std::string, std::string> troubles() const { return receiver_.troubles(); }
  // What the primary had committed at its last heartbeat, and this node has not; also when the connection is gone.
  std::optional<int64_t> missing_transactions() const;
  // By time (lag_tracker.h), as of the last look: of the whole node, of one database. Nothing while it is not known.
  void look_at_lag() { lag_.look(); }
  std::optional<int64_t> lag_ms() const { return lag_.lag_ms(); }
  std::optional<int64_t> lag_ms(const std::string& name) const { return lag_.lag_ms(name); }

  DatabaseSink& database_sink() override { return receiver_; }
  NodeIdentity identity() override;
  std::vector<wire::DatabaseHeld> databases() override { return receiver_.list_held(); }
  Status session_welcomed(ReplicaSession& session, const wire::Welcome& welcome) override;
  Status primary_has(const wire::DatabasesHeld& page) override;
  void handoff(const wire::Handoff& handoff) override { options_.handoff(handoff); }
  void turn(const wire::Turn& said) override { options_.turn(said); }
  bool has_disk_trouble() override { return options_.has_disk_trouble(); }
  void other_replicas(const std::vector<std::string>& urls) override;
  void referred(const wire::Referral& referral) override { source_.referred(referral); }
  void offered(const wire::Referral& offer) override { source_.route().offered(offer); }
  void attempt_ended(const Error& why, bool is_expected) override { source_.route().attempt_ended(why, is_expected); }
  void refused(const wire::Refuse& refuse) override;
  void goodbye(const wire::Goodbye& goodbye) override;
  void session_ended(const Status& why) override;

 private:
  // Stopped ones included, of which it is not known what they hold.
  size_t count_databases();
  void look_whether_caught_up();
  void raise_stamp();
  bool shares_stream() const;
  void look_at_relay_service();
  void turn_link_ended(const Status& why);
  bool is_synced() const { return connected() && synced_session_ == source_.session_number(); }

  Store& store_;
  NodeFile& node_;
  const NodeThreads threads_;
  Clock& clock_;
  Log log_;
  RetriedWrites writes_{threads_.loop, threads_.workers, log_};
  const ReplicaRoleOptions options_;
  ReplicaSource source_;
  FirstSync first_sync_;
  CatchUp catch_up_;
  LagTracker lag_;
  DatabaseReceiver receiver_;
  std::optional<wire::Welcome> primary_;
  bool is_accepted_ = false;  // there is a session, and what the primary has was no reason to leave it
  bool has_heard_goodbye_ = false;  // of `primary_`
  std::string two_primaries_;
  std::optional<Positions> stopped_at_;
  std::optional<uint64_t> synced_session_;  // the last one in which this node has caught up with every database
  int64_t stamp_due_ms_ = 0;
  std::optional<RelayService> relay_;  // while this node follows the primary itself, and shares that stream
  TurnLink turns_{threads_.loop, {options_.turn, [this](const Status& why) { turn_link_ended(why); }}};
  int64_t turn_told_ms_ = 0;
  RepeatLog repeats_{log_};
};

}  // namespace litefs
