// One simulated disk: a tmpfs, and beside it what a real disk would hold if the power failed now.
//
// The rules are stricter than ext4's. A file's content is safe after its own sync, and its name after its directory's.
// As on Linux's file systems, a synced directory can be reached. Of the rest, each sector may be as it was at any time
// since, and each change of a name may be there or not. A rename is never half done.
#pragma once

#include <sys/stat.h>

#include <memory>
#include <set>
#include <vector>

#include "world.h"

namespace litefs::sim {

struct Inode;
using Entries = std::map<std::string, std::shared_ptr<Inode>>;

// What programs learn of a file, in place of the tmpfs's own numbers and times.
struct Inode {
  uint64_t number = 0;
  mode_t mode = 0;
  Nanos born = 0;
  Nanos modified = 0;
  Nanos changed = 0;

  std::vector<std::string> versions{""};  // the synced content, and some later ones; a symbolic link's target
  Nanos synced_modified = 0;
  bool is_synced_as_is = false;  // `versions` lag, as the operator has written it
  Entries synced_entries;
  const Inode* parent = nullptr;
};

class Disk {
 public:
  struct Naming {
    std::shared_ptr<Inode> directory;
    std::string name;
    std::shared_ptr<Inode> inode;  // null: the name is removed
  };
  using Change = std::vector<Naming>;

  // Only a disk that `may_lose_power` keeps copies of its files.
  Disk(World& world, std::string top, Machine& machine, uint64_t number, bool may_lose_power);

  Machine& machine() const { return machine_; }
  uint64_t number() const { return number_; }

  std::shared_ptr<Inode> inode_of(const struct stat& file);
  // The time that the kernel gives a file now, in its coarse ticks.
  Nanos stamp() const;

  // Before a call opens, changes or removes the file, which `path` leads to.
  void before_use(Inode& inode, const std::string& path, const Machine& user, bool writes);
  void after_naming(const Change& change, const Machine& user);
  void sync(const std::shared_ptr<Inode>& inode, const std::string& path);

  // Makes the files what a next boot might find. No process may have them open.
  void cut_power();

 private:
  // Also the earlier changes of the same names.
  template <class Choice>
  void make_durable(Choice is_chosen);
  void collect(const std::string& directory);
  void restore(const std::string& directory, Inode& wanted, std::map<const Inode*, std::string>& placed);
  std::string surviving_content(const Inode& inode);

  World& world_;
  const std::string top_;
  Machine& machine_;
  const uint64_t number_;
  const bool may_lose_power_;
  Dice dice_;
  dev_t device_ = 0;
  std::map<ino_t, std::shared_ptr<Inode>> inodes_;
  uint64_t last_number_ = 0;
  std::shared_ptr<Inode> root_;
  std::vector<Change> unsynced_;
};

}  // namespace litefs::sim
