// What a primary's sessions ask of this node (repl/session_interfaces.h: PrimarySource). Thread rule: the loop's
// thread; databases() by any.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "db/store.h"
#include "node/core/node_file.h"
#include "node/core/retried_writes.h"
#include "node/primary/followers.h"
#include "node/primary/log_feed.h"
#include "repl/session_interfaces.h"

namespace litefs {

struct PrimaryRoleOptions {
  std::string hostname;
  std::string url;          // advertised
  bool candidate = false;   // it starts as the primary: begin() will come
  std::string primary_url;  // told to replicas that come to a node that is not primary
  std::function<void(const NodeIdentity& replica, wire::Turn said)> turn{};
  std::function<void(NodeId replica)> replica_left{};
  // A replica has disconnected, and Followers still counts its acknowledgements.
  std::function<void()> before_replica_is_forgotten = [] {};
  std::string durability{};   // as NodeIdentity has it
  uint64_t lease_digest = 0;  // likewise
};

class PrimaryRole final : public PrimarySource {
 public:
  // Decides what concerns the node's role. The functions are PrimarySource's, where nothing is said.
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual bool told_of_primary(const NodeIdentity& primary) = 0;
    virtual void promise(const NodeIdentity& candidate, std::function<void(const Status&)> done) = 0;
    virtual Result<NodeIdentity> feeds_as(const NodeIdentity& replica) = 0;
    virtual Status check_replica(const NodeIdentity& replica,
                                 const std::map<std::string, wire::DatabaseHeld>& held) = 0;
    virtual void handoff_wanted(NodeId replica) = 0;
    virtual std::optional<int64_t> lag_to_tell_ms() = 0;
    virtual void higher_epoch_seen(Epoch epoch, NodeId seen_by) = 0;
    // One has come, has gone, or is synced.
    virtual void followers_changed() = 0;
    // With what Followers::acknowledged() has answered.
    virtual void acknowledged(const std::string& name, TxId to_sync) = 0;
  };

  PrimaryRole(Store& store, NodeFile& node, Followers& followers, const NodeThreads& threads, const Log& log,
              const PrimaryRoleOptions& options)
      : store_(store), node_(node), followers_(followers), threads_(threads), log_(log), options_(options) {}
  // Before the loop runs.
  void set_owner(Owner& owner) { owner_ = &owner; }

  // From here on replicas wait; are served, in this epoch; are refused.
  void catch_up() { is_catching_up_ = true; }
  void begin(Epoch epoch) {
    epoch_ = epoch;
    is_catching_up_ = options_.candidate = false;
  }
  void end() { begin(Epoch()); }
  // Where replicas that come to a node which is not primary are sent.
  void set_primary_url(const std::string& url) { options_.primary_url = url; }

  NodeIdentity identity() override;
  bool is_primary(std::string* primary_url) override;
  bool is_starting() override { return options_.candidate; }
  std::vector<PrimaryDatabase> databases() override;
  std::optional<PrimaryDatabase> database(const std::string& name) override;
  std::unique_ptr<LogHold> hold_log(const std::string& name, DatabaseId id, TxId after) override;
  void open_feed(const std::string& name, DatabaseId id, const Position& position, FeedDone done) override;
  void start_snapshot(const std::string& name, bool compares, SnapshotDone done) override;
  void read_spilled(const std::string& name, const Position& after, uint32_t frames, const SpilledDone& done) override;
  Status check_replica(const NodeIdentity& replica, const std::map<std::string, wire::DatabaseHeld>& held) override {
    return owner_->check_replica(replica, held);
  }
  void replica_joined(const NodeIdentity& replica) override;
  void replica_compared(NodeId replica, const std::vector<PrimaryDatabase>& listed,
                        const std::map<std::string, wire::DatabaseHeld>& held) override;
  void record_progressed(const std::string& name, uint64_t record_bytes) override {
    followers_.progressed(name, record_bytes);
  }
  std::vector<std::string> known_replicas() override { return node_.replicas(); }
  EpochsSeen epochs_seen() override { return node_.epochs(); }
  void replica_left(const NodeIdentity& replica, const Status&) override;
  void replica_acked(NodeId replica, const std::string& name, TxId received, TxId durable) override;
  void replica_synced(NodeId replica, uint64_t stamp) override;
  void replica_disk(NodeId replica, bool has_trouble) override { followers_.set_disk_trouble(replica, has_trouble); }
  void higher_epoch_seen(Epoch epoch, NodeId seen_by) override { owner_->higher_epoch_seen(epoch, seen_by); }
  bool heard_of_primary(const NodeIdentity& primary) override { return owner_->told_of_primary(primary); }
  bool is_catching_up() override { return is_catching_up_; }
  void promise(const NodeIdentity& candidate, std::function<void(const Status&)> done) override {
    owner_->promise(candidate, std::move(done));
  }
  Result<NodeIdentity> feeds_as(const NodeIdentity& replica) override { return owner_->feeds_as(replica); }
  void handoff_wanted(NodeId replica) override { owner_->handoff_wanted(replica); }
  std::optional<int64_t> lag_ms() override { return owner_->lag_to_tell_ms(); }
  void turn(const NodeIdentity& replica, wire::Turn&& said) override {
    if (options_.turn) options_.turn(replica, std::move(said));
  }
  void turns_ended(NodeId replica) override {
    if (options_.replica_left) options_.replica_left(replica);
  }

 private:
  Store& store_;
  NodeFile& node_;
  Followers& followers_;
  Owner* owner_ = nullptr;
  NodeThreads threads_;
  Log log_;
  RetriedWrites writes_{threads_.loop, threads_.workers, log_};
  PrimaryRoleOptions options_;
  Epoch epoch_;  // 0: not primary
  bool is_catching_up_ = false;
  uint64_t next_hold_ = 1;
};

}  // namespace litefs
