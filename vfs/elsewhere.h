// Where a VFS is SQLite's default it is asked for every file of the process, also for databases that libraries in it
// keep for themselves. What does not lie in its node's DATA/db is SQLite's own VFS's; in a forked process, which has no
// node, too. Thread rule: any thread; set() by one at a time.
#pragma once

#include <atomic>
#include <string>

namespace litefs {

// DATA/db of the last node that a VFS has had. It is never destroyed.
class DatabasesRoot {
 public:
  // `root` has no symbolic links.
  void set(const std::string& root);

  // Whether a name as an application gives it leads out of DATA/db. False while no node has been there.
  bool leads_elsewhere(const char* name) const;
  // Whether an absolute path without symbolic links lies outside of DATA/db. Does not look at the disk.
  bool lies_elsewhere(const char* path) const;

 private:
  // Those of before stay, as other threads may be reading them.
  struct Root {
    std::string path;
    const Root* before = nullptr;
  };
  std::atomic<const Root*> last_{nullptr};
};

// True once in a process, for who logs it.
bool is_first_elsewhere();

}  // namespace litefs
