// The folder `.at` of the mount: `.at/POINT/NAME` is the database NAME as it was at that point, read from the backup.
//
// Nothing in it can be changed. Its nodes have ids of their own, and are unknown to the rest of the mount. A
// directory's node stands for its path, and a file's node for one state, so a relative time leads to other nodes as it
// moves on. docs/internals/fuse.md section 10 has the rules.
//
// Thread rule: serving threads and those of StoreRequests; stop() by the owner's. No function waits for the store.
#pragma once

#include <fuse_lowlevel.h>
#include <sys/stat.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/repeat_log.h"
#include "fuse/past/store_requests.h"
#include "services/past_states.h"

namespace litefs {

class PastFolder {
 public:
  // The attributes of what the mount has at a path now, which is empty for its top. Answers an errno.
  using StatPresent = std::function<int(const std::string& path, struct stat* info)>;
  PastFolder(PastStates& states, StatPresent stat_present, const Log& log);

  static bool has_node(uint64_t id) { return id >= kNodeMin; }
  // Whether this is the folder itself, or a name in it. A real file or directory `.at` keeps its name.
  bool has_name(uint64_t parent, const char* entry) const;

  // The requests for those names and nodes.
  void lookup(fuse_req* request, uint64_t parent, const std::string& entry);
  void forget(uint64_t id, uint64_t lookups);
  void getattr(fuse_req* request, uint64_t id);
  void open(fuse_req* request, uint64_t id, int flags);
  void read(fuse_req* request, uint64_t handle, size_t size, off_t offset);
  void opendir(fuse_req* request, uint64_t id);
  void readdir(fuse_req* request, uint64_t handle, size_t size, off_t offset);
  // Of a file or a directory.
  void release(fuse_req* request, uint64_t handle);

  // Ends all waits for the store. False: a thread still runs at the deadline, and refers to this.
  bool stop(Deadline deadline);

 private:
  static constexpr uint64_t kNodeMin = uint64_t{1} << 62;
  static constexpr size_t kHandlesMax = 4096;

  struct Place {
    std::string point;  // as the caller wrote it; empty: the folder itself
    std::string name;   // of a database or a directory; empty: the point's own directory

    std::string text() const;
  };
  struct PastNode {
    Place place;
    std::optional<PastDatabase::Info> file{};  // nothing: a directory
    std::weak_ptr<PastDatabase> state{};       // the kernel keeps nodes for long, and so they keep no state open
    uint64_t lookups = 0;

    std::string key() const;
  };
  using Listing = std::vector<std::pair<std::string, mode_t>>;
  struct Handle {
    std::string path{};  // of a file
    std::shared_ptr<PastDatabase> state{};
    std::shared_ptr<const Listing> listing{};
  };

  // These two may wait for the store.
  StoreRequests::Outcome find(const Place& place, const RestorePoint& point);
  Result<Listing> list(const Place& directory, const RestorePoint& point);

  bool has_open_file_in(const Place& directory);
  std::optional<PastNode> node_of(uint64_t id);
  Handle handle_of(uint64_t handle);
  int attributes(const PastNode& node, uint64_t id, struct stat* info) const;
  void reply_entry(fuse_req* request, const PastNode& node);
  void reply_open(fuse_req* request, Handle handle);
  // Logs the error, and answers its errno.
  int explain(const std::string& path, const Error& error);

  PastStates& states_;
  const StatPresent stat_present_;

  Mutex mutex_;
  RepeatLog log_ GUARDED_BY(mutex_);
  uint64_t next_id_ GUARDED_BY(mutex_);  // of nodes and handles
  std::map<uint64_t, PastNode> nodes_ GUARDED_BY(mutex_);
  std::map<std::string, uint64_t> ids_ GUARDED_BY(mutex_);  // by PastNode::key()
  std::map<uint64_t, Handle> handles_ GUARDED_BY(mutex_);

  StoreRequests requests_;  // its threads use all of the above
};

}  // namespace litefs
