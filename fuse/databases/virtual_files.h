// The files that the mount shows beside the databases: the node's role, which node is the primary, how far this one is
// behind, where each database stands, and the file on which LiteFS's clients take the HALT lock.
//
// Their content is made when it is asked for; none is stored. Thread rule: as in fs/hooks.h.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "db/database.h"
#include "fuse/fs/hooks.h"
#include "node/node.h"

namespace litefs {

class VirtualFiles final : public VirtualFileHooks {
 public:
  VirtualFiles(Node& node, Log log) : node_(node), log_(std::move(log)) {}

  bool is_virtual_name(const std::string& name) override;
  Result<std::optional<std::string>> virtual_file(const std::string& name) override;
  std::optional<size_t> virtual_size(const std::string& name) override;
  std::optional<int64_t> virtual_time_ms(const std::string& name) override;
  bool is_lock_file(const std::string& name) override;
  void lock_file_opened(const std::string& name, bool may_write,
                        const std::function<void(Result<uint64_t>)>& done) override;
  void lock_file_closed(uint64_t handle) override;
  std::vector<std::string> virtual_names() override;
  bool yields_name(const std::string& name) override;

 private:
  std::optional<std::string> node_file(const std::string& name);
  bool shows_lock_file(const std::string& name);
  std::shared_ptr<Database> positioned(const std::string& name);

  Node& node_;
  Log log_;
  std::atomic<bool> told_of_halt_{false};
  Mutex mutex_;  // a leaf
  uint64_t last_halt_ GUARDED_BY(mutex_) = 0;
  std::map<uint64_t, std::shared_ptr<bool>> halts_ GUARDED_BY(mutex_);  // each ends with its pointer
};

}  // namespace litefs
