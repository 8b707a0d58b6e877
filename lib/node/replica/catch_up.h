// Finds out when this node has all that another one listed at the beginning of a session, and no other history: when a
// replica may say SYNCED, and when a candidate's fetch is done (repl/wire_cluster.h).
//
// Thread rule: the loop's thread.
#pragma once

#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

#include "db/state/status_board.h"
#include "repl/wire.h"

namespace litefs {

class CatchUp {
 public:
  // This node tells the other one of a database, which is to go unless that lists it. `is_settled`: no recovery or
  // job is about to change its position, so an equal entry in the list is all that it needs.
  void told(const wire::DatabaseHeld& held, bool is_settled) {
    Wanted& wanted = wanted_[held.name];
    if (is_settled) wanted.settled = {held.id, held.position};
  }
  void listed(const wire::DatabasesHeld& page) {
    for (const wire::DatabaseHeld& there : page.databases) {
      const auto wanted = wanted_.try_emplace(there.name).first;
      wanted->second.txid = there.position.txid;
      if (there.id.value == 0) {
        skip(there.name);
      } else if (wanted->second.settled == std::pair(there.id, there.position)) {
        wanted_.erase(wanted);
      }
    }
    is_listed_ = page.last;
  }
  // A job of this session has ended. `confirms`: by it, what is here is known to be of the other node's history.
  void look(const DatabaseInfo& info, bool confirms) {
    const auto found = wanted_.find(info.name);
    if (found == wanted_.end()) return;
    Wanted& wanted = found->second;
    wanted.is_confirmed = wanted.is_confirmed || confirms;
    const bool is_here =
        wanted.is_confirmed && info.state != DatabaseState::kLoading && info.received.txid >= wanted.txid;
    if (is_here) wanted_.erase(found);
    if (info.state == DatabaseState::kStopped || info.state == DatabaseState::kFenced) skip(info.name);
  }
  // Nothing will come of this database soon, and the others do not wait for it.
  void skip(const std::string& name) { has_skipped_ = wanted_.erase(name) != 0 || has_skipped_; }
  bool has_skipped() const { return has_skipped_; }
  // The other node begins the database anew.
  void restarted(const std::string& name) {
    if (const auto found = wanted_.find(name); found != wanted_.end()) found->second.is_confirmed = false;
  }
  bool is_done() const { return is_listed_ && wanted_.empty(); }
  // True once, when it is done.
  bool take_done() { return is_done() && !std::exchange(is_taken_, true); }

 private:
  struct Wanted {
    TxId txid;
    bool is_confirmed = false;
    std::optional<std::pair<DatabaseId, Position>> settled;
  };
  std::unordered_map<std::string, Wanted> wanted_;
  bool is_listed_ = false;
  bool has_skipped_ = false;
  bool is_taken_ = false;
};

}  // namespace litefs
