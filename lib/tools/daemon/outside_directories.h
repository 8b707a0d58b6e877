// Finds the directories outside of files.dir in which the application keeps files, from the paths that it is seen to
// write. Logs, caches and temporary files do not count, nor do files that are gone a few seconds later.
//
// A file that only a scan has found may be an operator's. So a directory needs two of those, from different times.
//
// Thread rule: note_write() by any thread; the rest by one.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "config/options.h"
#include "tools/daemon/new_file_scan.h"

namespace litefs {

class OutsideDirectories {
 public:
  // `options` outlives this object.
  explicit OutsideDirectories(const Options& options) : options_(options) {}

  // `path` is absolute, and may have links. This only notes it.
  void note_write(const std::string& path);
  void note_found(const NewFile& file);
  // Whether no file at or below this directory can add to what has been found.
  bool is_irrelevant(const std::string& directory) const;
  // All that have been found and still exist, without their subdirectories. `now_ms` is the time since 1970.
  std::vector<std::string> look(int64_t now_ms);
  // A directory that is passed over for its name, `temp` or `cache`, although it has a file of over an hour. Empty:
  // look() has found none.
  const std::string& doubtful() const { return doubtful_; }

 private:
  struct Suspect {
    std::string name;  // of the file that was written
    int64_t written_ms = 0;
  };

  bool is_covered(const std::string& path) const;
  bool is_kept(const std::string& path, int64_t written_ms) const;
  bool keeps_file(const std::string& directory, const Suspect& suspect) const;
  void add_found(const std::string& directory);

  const Options& options_;
  std::multimap<std::string, Suspect> suspects_;  // by their directory
  std::map<std::string, NewFile> scanned_;        // the first file of each directory
  std::set<std::string> found_;
  std::string doubtful_;
  Mutex mutex_;  // a leaf
  std::set<std::string> noted_ GUARDED_BY(mutex_);
};

}  // namespace litefs
