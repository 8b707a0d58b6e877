// Databases whose files applications remove past the node: by unlink() below DATA/db, where there is no mount that sees
// it. Each is a deletion, which the replicas get.
//
// While the node runs, a change of a directory shows that names in it may have gone. At a start a file that is missing
// was removed, too, unless all of DATA/db is another directory than the last time: then a volume is not mounted, or a
// copy is not whole, and nothing may be deleted for it.
// Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "db/database.h"

namespace litefs {

class Removals {
 public:
  Removals(FileSystem& files, Clock& clock, const std::string& data_dir)
      : files_(files), clock_(clock), root_(data_dir + "/db"), note_(data_dir + "/db-directory") {}

  // Whether DATA/db is the directory that remember_directory() has seen last.
  bool is_same_directory();
  Status remember_directory();

  // Records the deletion of each of `databases` whose file has gone, by `take`, which answers whether there is nothing
  // left to do for it. Its second argument: when the file was there for the last time, in ns since 1970.
  void look(const std::vector<std::shared_ptr<Database>>& databases,
            const std::function<bool(Database&, int64_t)>& take);

 private:
  struct Directory {
    int64_t mtime_ns = 0;
    int64_t complete_ns = 0;  // when no file was missing there, with a margin for the kernel's clock ticks
    bool settled = false;     // a later change shows in mtime_ns
    bool look = false;
    bool missing = false;  // a file, at the last look
  };
  Directory& look_at(const std::string& path, int64_t now_ns);

  FileSystem& files_;
  Clock& clock_;
  const std::string root_;
  const std::string note_;
  std::map<std::string, Directory> directories_;  // of the databases, by path
};

}  // namespace litefs
