// A cgroup (version 2) for one run of a guarded application, below the cgroup of its guard.
//
// The kernel kills or freezes a cgroup at once, including processes that are forking or belong to another user. The
// cgroup has no controller, so the limits, the accounting and the stop of the service or container above still cover
// it.
//
// Its guard and supervisor hold a lock on its directory. If both are killed, the next guard in the same parent cgroup
// finds the directory unlocked, kills what is in it, and removes it.
//
// Thread rule: any thread.
#pragma once

#include <string>

#include "env/descriptor.h"

namespace litefs {

class ApplicationCgroup {
 public:
  // Without a cgroup the functions below do nothing. There is none before Linux 5.14, without the right to make one,
  // and where it would change what the application sees of its limits.
  static ApplicationCgroup create();
  // Ends the cgroups of guards that have died.
  static void remove_abandoned();

  // A process joins by writing "0" to this descriptor. -1 without a cgroup.
  int entrance() const { return entrance_.get(); }
  // `process`: its directory under /proc.
  bool contains(const std::string& process) const;
  // False: it has had no effect.
  bool set_frozen(bool is_frozen) const;
  void kill() const;
  // Kills, and waits a moment for the processes to end. A cgroup that stays is abandoned when this object ends.
  void remove() const;

 private:
  // False: another guard has it.
  bool lock(const std::string& path);

  std::string path_;
  Descriptor lock_;
  Descriptor entrance_;
};

}  // namespace litefs
