// Warns of an application that packs its directory together with the node's own files, and keeps the result there.
//
// The archive then stores a copy of itself, so each such backup is larger than all before it. A program that packs a
// directory reads its marker, as hardly any other does. A large new archive soon afterwards is taken for the result.
//
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <string>

#include "files/copier.h"

namespace litefs {

class ArchiverWatch {
 public:
  explicit ArchiverWatch(const KeeperParts& parts) : parts_(parts) {}

  // A round has stored this file anew. `before` is the round before it.
  void note_stored(const std::string& path, uint64_t size_bytes, const ArchiveRound& before);
  // For the status, while such a file is stored. Empty: there is none.
  std::string warning() const;

 private:
  const KeeperParts parts_;
  std::string path_;
};

}  // namespace litefs
