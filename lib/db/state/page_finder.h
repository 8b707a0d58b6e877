// Finds a page by its hash in SQLite files that may be in use, in any state. It takes no lock and does not ask what is
// committed: whatever has the hash is the page.
//
// Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/types.h"
#include "env/file.h"
#include "sqlite/journal.h"

namespace litefs {

// Sources are searched in the order in which they were added. What cannot be read in one is not found there.
class PageFinder {
 public:
  // A file that has each page at its place in a database. It must outlive the finder, as must `wal`.
  void add_file(File& file);
  void add_wal(File& wal);
  // The same by name. A file that is not there has no pages.
  Status open_file(FileSystem& files, const std::string& path);
  // A database with its WAL and journal. The WAL comes first, because a checkpoint moves pages from there to the file.
  Status open_database(FileSystem& files, const std::string& path);

  // Reads the page, with its local bytes zeroed. False: no source has it.
  bool find(Pgno pgno, Checksum hash, MutableByteView page) const;

 private:
  struct Source {
    File* file = nullptr;
    std::optional<std::unordered_multimap<Pgno, uint64_t>> offsets{};  // nothing: each page is at its place
  };
  Result<File*> open(FileSystem& files, const std::string& path);

  std::vector<Source> sources_;
  std::vector<std::unique_ptr<File>> opened_;
  std::vector<JournalIndex> journals_;
};

}  // namespace litefs
