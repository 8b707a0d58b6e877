// What a node and its keeper say to each other, in packets on a socket. Both are of one release.
//
// The node sends the settings, and then requests. The keeper acts on the last request that it has, and reports. A
// report's tickets say up to which request the work is done, or has failed.
//
// Thread rule: plain values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "files/file_tree.h"

namespace litefs {

// The keeper's first argument, which is no command for users, and its descriptors.
inline constexpr const char* kKeeperWord = "--keeper";
inline constexpr int kKeeperSocket = 3;
inline constexpr int kKeeperInotify = 4;
inline constexpr int kKeeperMemory = 5;
inline constexpr size_t kKeeperPacketBytesMax = size_t{200} << 10;

struct KeeperSettings {
  FilesOptions files{};
  DatabasePlace databases{};
  std::string archive_path{};  // as an application would open it
  // With lease.promote: on-write, applications write before their node leads. Their files then wait for the lease.
  bool keeps_own_changes = false;
  bool takes_directories = false;  // the application has replaced them, so they win over the archive
  bool is_first_data = false;      // nodes that bring the same files must make the same archive
  bool has_application = false;    // the node starts one
  bool may_refuse = false;         // it has not started yet, so a conflict can keep it from starting
  uint64_t on_conflict = 0;        // an OnConflict

  Bytes encode() const;
  static Result<KeeperSettings> decode(ByteView packet);
};

struct KeeperRequest {
  enum class Role : uint8_t {
    kUndecided,  // the node knows of no primary, and may become it again
    kFollow,
    kLead,
    kStop,
  };
  enum class ArchiveState : uint8_t { kAbsent, kReady, kUnavailable };

  uint64_t ticket = 0;
  uint64_t archive_changes = 0;  // rises whenever the archive's position or state has changed
  uint64_t scans = 0;            // rises when the keeper is to look at every file first
  uint64_t responses = 0;        // rises when a response waits
  uint64_t syncs = 0;            // and when anything else does
  uint64_t searches = 0;         // rises when the keeper is to look for traces of the database `sought`
  char sought[256] = {};
  Role role = Role::kUndecided;
  ArchiveState archive = ArchiveState::kUnavailable;
};

struct KeeperReport {
  uint64_t placed_ticket = 0;
  uint64_t stored_ticket = 0;
  std::string place_error{};
  std::string store_error{};
  bool has_place_failed = false;  // else the error only holds the work up
  bool has_store_failed = false;
  bool has_conflict = false;   // the error is one that only the owner can end
  bool holds_changes = false;  // for this node's next term
  uint64_t count = 0;
  uint64_t size_bytes = 0;
  uint64_t behind_since_ms = 0;  // by steady_ms(); 0: the directories and the archive agree
  std::vector<std::string> late_files{};
  std::vector<std::string> outward_links{};
  std::string shortfall{};    // why the archive is not all that it should be, although responses go on
  bool lacks_writes = false;  // by that shortfall
  std::string warning{};      // as FilesStatus has it
  uint64_t lost_count = 0;
  std::string last_lost{};
  std::string last_stray{};
  std::string undone{};  // StrayChanges::recent()
  uint64_t searches = 0;
  std::string trace{};  // what the last of those has found (Keeper::trace_of())

  bool operator==(const KeeperReport&) const = default;
  Bytes encode() const;
  static Result<KeeperReport> decode(ByteView packet);
};

}  // namespace litefs
