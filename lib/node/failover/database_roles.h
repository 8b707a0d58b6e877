// Brings each database into the role that it is to have: the node's, or a replica's while a commit of it is in doubt
// (db/capture/prepared_commit.h). A database that an application keeps from changing is tried again.
//
// Thread rule: align() by one thread that may wait for the disk and the mount; the rest by any thread.
#pragma once

#include <atomic>
#include <map>

#include "base/repeat_log.h"
#include "node/primary/commit_gate.h"

namespace litefs {

class DatabaseRoles {
 public:
  using BeginsCapture = std::function<void(const std::shared_ptr<Database>&)>;
  DatabaseRoles(const NodeEnvironment& environment, bool is_elected, Store& store, CommitGate& gate,
                BeginsCapture begins_capture, std::function<void()> catch_up)
      : env_(environment),
        is_elected_(is_elected),
        store_(store),
        gate_(gate),
        begins_capture_(std::move(begins_capture)),
        catch_up_(std::move(catch_up)),
        repeats_(env_.log) {}

  // FrontEnd::catch_up(), before the node gives up its role.
  void catch_up() const { catch_up_(); }

  // The epoch in which databases are to capture; 0: they are to be a replica's.
  Epoch epoch() const { return epoch_; }
  bool is_primary() const { return epoch().value != 0; }
  void set_epoch(Epoch epoch);
  // Whether align() has something to do.
  bool is_due() const { return asked_ != aligned_; }
  void set_due() { ++asked_; }
  // Whether any database may be capturing.
  bool may_capture() const { return is_primary() || is_due() || keeps_capturing_; }
  // Until the next set_epoch(), a database that captures goes on in its last epoch. So a primary that restarts does not
  // lock its writers out while it takes the lease again.
  void keep_capturing() { keeps_capturing_ = true; }
  bool keeps_capturing() const { return keeps_capturing_; }

  // Calls set_due() if a database captures on a replica. A plain file that this node was the primary of starts so,
  // whoever starts it.
  void notice_capturing();

  // Tries each database once that has not been in its role since set_due(). The error names one that is not in its
  // role.
  Status align();
  // If very many databases are evicted, the next align() leaves those to the one after it. By align()'s thread.
  void put_off_evicted() { puts_off_evicted_ = true; }
  // Promotes a database that align() has not come to yet. Any thread that may wait for the disk.
  void promote_now(const std::string& name);
  // A database that is still a replica's, and does not show all of its log; empty: there is none.
  std::string held_back();

  // Makes the database a replica's for a turn (node/forward/turn_keeper.h), until take_back(). kBusy: not now. These
  // two by any thread that may wait for the disk and the mount.
  Status lend(const std::shared_ptr<Database>& database, Epoch epoch);
  void take_back(const std::shared_ptr<Database>& database);
  // This node is about to create the database, so for a second it is not lent. False: it is lent now. Any thread.
  bool reserve_creation(const std::string& name);

 private:
  Status align(const std::shared_ptr<Database>& database, Epoch epoch);
  // False: another thread is changing its role, or it is lent.
  bool claim(const std::string& name, bool is_promotion);
  bool is_being_promoted(const std::string& name);
  void release(const std::string& name);
  bool is_reserved(const std::string& name);

  const NodeEnvironment env_;
  const bool is_elected_;
  Store& store_;
  CommitGate& gate_;
  const BeginsCapture begins_capture_;
  const std::function<void()> catch_up_;
  std::atomic<Epoch> epoch_{};
  std::atomic<bool> keeps_capturing_{false};
  std::atomic<uint64_t> asked_{0};
  std::atomic<uint64_t> aligned_{0};
  std::vector<std::shared_ptr<Database>> due_;  // of all that there were when asked_ was listed_
  std::optional<uint64_t> listed_;
  bool puts_off_evicted_ = false;
  std::atomic<Epoch> late_epoch_{};  // in which evicted databases are promoted after the node has begun to take writes
  RepeatLog repeats_;
  Mutex mutex_;                                             // a leaf
  std::map<std::string, bool> claimed_ GUARDED_BY(mutex_);  // with `is_promotion`
  std::map<std::string, int64_t> reserved_until_ns_ GUARDED_BY(mutex_);
};

}  // namespace litefs
