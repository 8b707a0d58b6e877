// What the keeper remembers of this machine's directories between two runs: the file DATA/files.
//
// Each top directory has a marker with the note's id. A directory without it has not been filled from the archive, so
// what it lacks is missing and not deleted. A note that cannot be read counts as none: the archive then wins
// everywhere, and nothing of the directories is given up unkept.
//
// A copy of the data directory has the note too. If it has to fetch the archive anew, it writes its rounds under
// another name from then on, so that neither node takes the other's rounds for its own.
//
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <string>

#include "files/file_tree.h"

namespace litefs {

class KeeperNote {
 public:
  // As it is stored, followed by its XXH3.
  struct Content {
    uint64_t version = 1;
    uint64_t id = 0;
    uint64_t boot = 0;     // a hash of the boot in which files may not have reached the disk; 0: all have
    uint64_t has_led = 0;  // this node is or was the primary, and knows of no later one
    int64_t round = 0;     // the directories have all of the archive up to this round
    uint64_t stamp = 0;
    int64_t done_until_ns = 0;  // by file_clock_ns(): a file that has not changed since then is one of the archive's

    bool operator==(const Content&) const = default;
  };

  // Follows the content's hash, with a hash of its own, where release 0.4.0 does not read. Zeros if it is not there.
  struct Writers {
    uint64_t present = 0;  // 0: Content::id
    uint64_t former = 0;   // until the directories have been compared with the archive that is fetched anew
  };

  // Waits for the lock, which a dying keeper may still have.
  static Result<KeeperNote> open(const std::string& data_dir);

  const Content& content() const { return content_; }
  // Writes without a sync, unless `boot` or `has_led` changes.
  Status set(const Content& content);
  // As ArchiveRound::writer has this node's rounds.
  uint64_t writer() const { return writers_.present != 0 ? writers_.present : content_.id; }
  // Not 0: the archive is not the one that the note speaks of, and may have fewer rounds or more.
  uint64_t former_writer() const { return writers_.former; }
  // These two sync.
  Status begin_refetch();
  Status end_refetch();
  // Whether the machine has stopped without a sync since the files were last compared.
  bool has_power_cut() const { return content_.boot != 0 && content_.boot != boot_; }
  uint64_t present_boot() const { return boot_; }

  // An error: the directory has had another place in files.dir.
  Result<bool> is_marked(const FileTree::Root& root) const;
  // Syncs the marker.
  Status mark(const FileTree::Root& root) const;

 private:
  KeeperNote(Descriptor file, std::string path) : file_(std::move(file)), path_(std::move(path)) {}
  Status store(bool syncs) const;

  Descriptor file_;
  std::string path_;
  Content content_;
  Writers writers_;
  uint64_t boot_ = 0;
};

}  // namespace litefs
