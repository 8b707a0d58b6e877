// The files that the application can write through a mapping. Such writes raise no event, and need not change a file's
// time, so each round reads these files. Large ones would hold up every response, and are left to syncs and the slow
// scan.
//
// Thread rule: one thread.
#pragma once

#include <set>
#include <string>

#include "files/application.h"
#include "files/file_tree.h"

namespace litefs {

class MappedFiles {
 public:
  // Without an application there are none.
  MappedFiles(FileTree& tree, Application* application) : tree_(tree), application_(application) {}

  // Looks at the application's mappings, as often as a small share of a processor allows, or in any case.
  void look(bool is_awaited, bool in_any_case);
  const std::set<std::string>& paths(bool is_for_sync = false) const { return is_for_sync ? all_ : small_; }
  // One of the large ones; empty: there is none.
  const std::string& too_large() const { return too_large_; }

 private:
  FileTree& tree_;
  Application* const application_;
  std::set<std::string> all_;
  std::set<std::string> small_;
  std::string too_large_;
  int64_t looked_ms_ = 0;
  int64_t cost_us_ = 0;
};

}  // namespace litefs
