// The pages of a database that were found damaged and are not repaired yet. A primary's repair takes them from here,
// and a comparison of all pages asks here, so that it does not record damage as a change. A replica keeps them in case
// it is promoted.
//
// They outlast a restart in DATA/meta/NAME/damaged, which has 20 bytes for each, little-endian: u32 page number, u64
// hash that the page should have, u64 hash that it has. The file needs no checksum: an entry counts only where both
// hashes are met. It is read when it is first needed.
//
// Thread rule: the owner serialises (the database's capture mutex).
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/types.h"
#include "env/file.h"

namespace litefs {

class KnownDamage {
 public:
  // Further pages are left to a later verification.
  static constexpr size_t kPagesMax = 65536;

  struct Hashes {
    Checksum right;
    Checksum found;
    bool operator==(const Hashes&) const = default;
  };
  using Pages = std::map<Pgno, Hashes>;

  KnownDamage(FileSystem& files, std::string path) : files_(files), path_(std::move(path)) {}

  // A file that cannot be read counts as empty.
  const Pages& pages();
  bool has(Pgno pgno, const Hashes& hashes);
  void add(Pgno pgno, const Hashes& hashes);
  void remove(Pgno pgno);
  void clear();
  // Makes the changes durable, if there are any.
  Status store();

 private:
  Pages& loaded();

  FileSystem& files_;
  const std::string path_;
  std::optional<Pages> pages_;
  bool is_changed_ = false;
};

}  // namespace litefs
