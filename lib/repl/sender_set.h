// All databases on their way to one replica: a DatabaseSender for each, their stream ids, and their turns on the disk.
//
// Hands each commit, and each frame in which the replica speaks of a database, to that database's sender. At most
// kTurnsMax senders work on the disk at a time, and none begins while the connection's queue is long.
//
// The streams of databases that the replica has already are begun in slices, one at each tick, or at their next commit.
// So a commit does not wait behind thousands of them. Thread rule: the loop's thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "repl/ahead_sender.h"
#include "repl/database_sender.h"

namespace litefs {

inline constexpr size_t kTurnsMax = 4;  // steps on the disk at a time, for one replica

class SenderSet final : private SenderOwner {
 public:
  using Held = std::map<std::string, wire::DatabaseHeld>;

  // `held`: what the replica has listed. A candidate that fetches gets only those databases.
  SenderSet(const SenderContext& context, Held held);
  SenderSet(const SenderSet&) = delete;
  SenderSet& operator=(const SenderSet&) = delete;

  // Lists this node's databases, and begins to send each.
  void begin();
  // False: no stream was left to begin.
  bool begin_next_slice();
  // See the functions of these names in PrimarySession.
  void committed(const std::string& name, const std::shared_ptr<const CommitBatch>& batch);
  void spilled(const std::string& name);
  void want_sync(const std::string& name, TxId through);
  void permissions_changed(const std::string& name);

  // The replica's frames. kCorrupt: the frame breaks the protocol.
  Status on_ack(const wire::Ack& ack);
  Status on_sums(wire::Sums sums);
  Status on_log_held(const wire::LogHeld& held);
  Status on_ahead(const wire::Ahead& ahead);
  Status on_database_refused(const wire::DatabaseRefused& said);
  Status on_database_wanted(const wire::DatabaseWanted& wanted);

  // Lets waiting senders take a step: at the end of the loop's turn, and when the connection has drained.
  void run_turns();
  // Lets senders try again, and removes those that are over. Before each heartbeat.
  void tick();
  // Adds the databases that have changed to `beat`. Sends `beat` whenever it is full; the caller sends the rest.
  void fill_heartbeat(wire::Heartbeat& beat);

  bool has_sent_all() const;
  bool is_sending_log() const;
  // Sorted by name.
  std::vector<SenderStatus> status() const;

 private:
  void acknowledged(const DatabaseSender& sender) override;
  uint32_t take_stream_id(DatabaseSender& sender) override;
  void give_back_stream_id(uint32_t stream_id) override;
  void want_turn(DatabaseSender& sender) override;
  void turn_done() override;

  bool wants(const std::string& name) const;
  void say_unknown(const wire::DatabaseHeld& held);
  void add_sender(const PrimaryDatabase& database, const wire::DatabaseHeld* held);
  void remove_sender(const std::string& name);
  void begin_put_off(const std::string& name);

  const SenderContext context_;
  PrimarySource& source_ = context_.source;
  ReplicaLink& link_ = context_.link;
  Held held_;                                // until begin()
  std::unordered_set<std::string> fetched_;  // the databases of a fetch
  std::unordered_map<std::string, std::unique_ptr<DatabaseSender>> senders_;
  std::map<std::string, PrimaryDatabase> put_off_;  // as listed, and as the replica has them
  // Those that have something to tell or to do at the next heartbeat: the others may be many.
  std::unordered_set<DatabaseSender*> restless_;
  std::unordered_map<uint32_t, DatabaseSender*> by_stream_id_;
  AheadSender ahead_{context_, by_stream_id_};
  uint32_t next_stream_id_ = 1;
  std::deque<DatabaseSender*> waiting_for_turn_;
  size_t wanted_without_room_ = 0;  // DATABASE_WANTED in a row that met a full queue
  size_t turns_ = 0;
  bool running_turns_ = false;
};

}  // namespace litefs
