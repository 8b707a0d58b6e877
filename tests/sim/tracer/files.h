// The system calls on files. The kernel makes them all; this tells the disks, and gives out their numbers and times.
#pragma once

#include "disk.h"
#include "waits.h"

namespace litefs::sim {

// What a call is about to do to a simulated disk.
struct FileCall {
  enum class Kind { kRead, kWrite, kSync, kStat, kOpen, kName, kSetTimes };

  bool may_fail_with(int error) const;
  bool changes_disk() const { return kind == Kind::kWrite || kind == Kind::kName || kind == Kind::kSetTimes; }

  Kind kind;
  Disk* disk;
  std::vector<std::string> paths;  // as the simulator reaches them
  bool needs_room = false;
};

class Files {
 public:
  Files(World& world, Waits& waits);

  void add_disk(const std::string& top, Machine& machine, bool may_lose_power);
  void cut_power(const Machine& machine);

  // The thread's call, if it is for a simulated disk. Calls on a descriptor bring its `file`.
  std::optional<FileCall> on_descriptor(const Thread& thread, int descriptor, const struct stat& file);
  std::optional<FileCall> on_path(const Thread& thread);
  std::optional<FileCall> on_mapping(const Thread& thread);

  // False: the thread waits.
  bool perform(Thread& thread, const FileCall& call);
  // For fcntl(F_SETLEASE). The kernel decides whether a write lease is granted, but does not keep it: a real lease
  // would block the simulator's own opens, and let threads sleep in the kernel.
  void set_lease(Thread& thread);

 private:
  struct FileLease {
    std::string descriptor;  // the holder's, below /proc
    Nanos until;
  };
  using FileId = std::pair<dev_t, ino_t>;

  static FileId id_of(const std::string& path);
  bool has_lease(const std::string& path);
  Disk* disk_of(dev_t device);
  std::optional<FileCall> on_paths(FileCall::Kind kind, std::vector<std::string> paths);
  void open(Thread& thread, const FileCall& call);
  void change_names(Thread& thread, const FileCall& call);
  void tell_status(Thread& thread);

  World& world_;
  Waits& waits_;
  Dice dice_;
  Nanos sync_takes_;
  std::vector<std::unique_ptr<Disk>> disks_;
  std::map<dev_t, Disk*> mounted_;
  std::map<FileId, FileLease> leases_;
};

}  // namespace litefs::sim
