// What a node may ask of the backup as a source of data, and of the lease beside it. lib/backup/lease implements it.
//
// Thread rule: one thread at a time that may block, where a function does not say otherwise.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "db/store.h"
#include "lease/lease.h"

namespace litefs {

class BucketControl {
 public:
  // Who has last taken the backup over.
  struct Uploader {
    uint64_t cluster = 0;  // 0: there is no backup
    Epoch epoch{};
    NodeId node{};
    bool has_databases = false;
  };

  struct CatchUp {
    // A database that is ahead of the backup stays so, unless its state is of an epoch before this one.
    Epoch overwrites_before{};
    bool shows = false;  // applications may see each database afterwards
    // Is called before each database that has to change. An error ends the work.
    std::function<Status()> before_change = [] { return Status(); };
    // Is called before the backup's state replaces one that is lost, which may have had more.
    std::function<Status()> before_repair = [] { return Status(); };
  };

  virtual ~BucketControl() = default;

  // Sends no request. Before the node's loop runs.
  virtual Result<std::unique_ptr<Lease>> make_lease(const LeaseEnvironment& environment) = 0;

  // Reads what is new in the backup. That takes one request if nothing is.
  virtual Result<Uploader> refresh() = 0;
  // Makes the backup take nothing more from earlier uploaders, and reads what it has then. Answers `self`, or an
  // uploader of the same or a later epoch, who keeps the backup. kCorrupt: its newest part is damaged. A backup of
  // another cluster becomes this one's if it has no database.
  virtual Result<Uploader> seal(const Uploader& self, bool passes_over_damage) = 0;
  // Brings a replica's databases to what was read last. Answers the lowest epoch of those that are ahead of that. After
  // an error the other databases have been brought there.
  virtual Result<std::optional<Epoch>> catch_up(Store& databases, const CatchUp& how) = 0;

  // Whether an error of the calls above may pass by itself.
  virtual bool may_pass(const Error& error) const = 0;

  // Ends the work under way, and refuses further work. The lease goes on. Any thread.
  virtual void cancel() = 0;
};

}  // namespace litefs
