// Copy-on-write for lost states that share pages with the live database (db/kept/lost_state.h). Whoever is about to
// overwrite or drop pages of the database has them saved here first, and syncs before the change is logged or
// published.
//
// Such a state has three files in DATA/meta/NAME/lost/ beside its manifest:
//
//   ID.sums   little-endian 64-bit numbers: the page size, then the hash of each page (0 for the lock page)
//   ID.pages  the pages that nothing can replace: those in which the state differed from the primary's. Also the
//   schema,
//             and the interior b-tree pages that have changed since, which tell to which table a row belongs
//   ID.base   the other pages that the database has changed since. The cluster had them too
//
// The last two are sparse, and have each page at its place in a database, page 1 with zero local bytes. A page counts
// if it has its hash. So there is no index to keep in step, and a page that is torn or saved twice does no harm.
//
// Saving never fails a commit. If the disk is nearly full, ID.base is removed and not made again: the state cannot be
// whole any more, and the database needs the room.
//
// No file stays open between calls, so people can remove a state at any time. Thread rule: under the capture mutex.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "db/state/page_finder.h"
#include "db/state/page_set.h"
#include "db/state/paths.h"

namespace litefs {

struct SharedStatePaths {
  SharedStatePaths(const std::string& lost_dir, const std::string& id) : stem(lost_dir + "/" + id) {}
  std::string sums() const { return stem + ".sums"; }
  std::string pages() const { return stem + ".pages"; }
  std::string base() const { return stem + ".base"; }
  std::string manifest() const { return stem + ".manifest"; }

  std::string stem;
};

// Reads a file of page hashes, a block at a time. 0 beyond its end.
class StoredHashes {
 public:
  // `first_bytes`: where the hash of page 1 is.
  StoredHashes(std::unique_ptr<File> file, uint64_t first_bytes) : file_(std::move(file)), first_bytes_(first_bytes) {}
  static Result<StoredHashes> open(FileSystem& files, const SharedStatePaths& state);

  Result<Checksum> get(Pgno pgno);

 private:
  std::unique_ptr<File> file_;
  uint64_t first_bytes_;
  std::optional<Pgno> block_;
  Bytes bytes_;
};

// Gives the hash of a page; 0: there is no such page.
using HashOfPage = std::function<Checksum(Pgno)>;

// Writes ID.sums, and the other two files empty. Durable after a sync of the directory.
Status create_shared_state(FileSystem& files, const SharedStatePaths& state, uint32_t page_size, Pgno size_pages,
                           const HashOfPage& hash);

class SharedPages {
 public:
  struct Change {
    uint32_t page_size = 0;
    std::vector<std::pair<Pgno, Checksum>> pages{};  // with the hash that each will have; 0: it goes
    Pgno size_before = 0;
    Pgno size_after = 0;  // the pages between the two go too
  };
  // Reads a page as it was before the change. What it gives is checked.
  using ReadPage = std::function<Status(Pgno, MutableByteView)>;

  SharedPages(FileSystem& files, const Log& log, const DatabasePaths& paths)
      : files_(files), log_(log), paths_(paths) {}

  // Whether any state shares pages. Only the first call looks at the disk.
  bool any();
  // A state's manifest has been written, or ID.pages has got the pages `kept`.
  void add(const std::string& id, PageSet kept);

  void save(const Change& change, const ReadPage& read);
  void sync();

  // The database's files are about to go. Saves and syncs all that the next file, with the hashes `after`, has not.
  void save_all(const HashOfPage& after = {});
  // The same for files that have lost their names, or have been moved away. Either may be null.
  void save_all_from(File* wal, File* file);
  // For a node that stops, and so sees no more changes. Saves all pages of the states for which that is quick, and
  // leaves room on the disk.
  void unshare();

 private:
  struct State {
    SharedStatePaths paths;
    uint32_t page_size = 0;  // 0: it has been removed
    Pgno size_pages = 0;
    PageSet settled{};  // the live database is known not to be their only place
    bool has_unsynced_pages = false;
    bool has_unsynced_base = false;
    bool has_warned = false;
  };
  class Writer;

  Status save_found(State& state, const PageFinder& finder, const HashOfPage& after);
  Status load();
  Status load_state(const SharedStatePaths& paths);
  // Runs a step on each state. An error is logged.
  void for_each_state(const std::function<Status(State&)>& step);

  FileSystem& files_;
  const Log& log_;
  const DatabasePaths& paths_;
  bool is_loaded_ = false;
  std::vector<State> states_;
};

}  // namespace litefs
