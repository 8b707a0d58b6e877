// Judges the files in a directory that is new to the archive: those that a container's image or entrypoint has brought.
//
// They have no base, so node/authority/found_file.h decides by whether their content is known. It is known if it is the
// archive's. Unless the archive's has won a conflict, it is also known if it is older, or if an earlier start has
// found it at this path. For that the archive keeps *fingerprints*: hashes of a path and its content.
//
// Thread rule: one thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "files/copier.h"
#include "files/keeper_protocol.h"

namespace litefs {

class BroughtFiles {
 public:
  BroughtFiles(const KeeperParts& parts, const KeeperSettings& settings) : parts_(parts), settings_(settings) {}

  // Before a comparison.
  void begin() { conflicts_.clear(); }
  // Of a regular file. `stored` is the archive's entry. True: the file is a write, although the archive has another.
  Result<bool> judge(Archive& archive, const std::string& path, const FileStamp& stamp,
                     const std::optional<FileEntry>& stored);
  // kExists: the owner has to choose. It names the files, and the ways on.
  Status check_no_conflict() const;

  // Whether the archive lacks fingerprints, which only a primary can add.
  bool has_news() const { return !fingerprints_.empty(); }
  Status store(Archive& archive, const ArchiveRound& head);

 private:
  // Of one reading of a file.
  struct Content {
    std::string fingerprint;
    bool is_stored = false;
  };

  Result<Content> read(const std::string& path, const FileStamp& stamp, const std::optional<FileEntry>& stored);

  const KeeperParts parts_;
  const KeeperSettings& settings_;
  std::set<std::string> fingerprints_;
  size_t readings_ = 0;
  uint64_t spare_bytes_ = uint64_t{64} << 20;  // for the fingerprints of large files, as they delay the start
  std::vector<std::string> conflicts_;
  std::string first_conflict_;  // its two versions, in words
};

}  // namespace litefs
