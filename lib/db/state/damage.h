// What is damaged in a database, and how that is said. Thread rule: plain values.
#pragma once

#include <string>
#include <vector>

#include "base/types.h"

namespace litefs {

// Follows "page N of NAME" in the error for a damaged page.
inline constexpr const char* kPageIsDamaged = " does not match its checksum";

struct Damage {
  static constexpr size_t kListedMax = 1000;

  uint64_t count = 0;         // of pages that do not match their checksums
  std::vector<Pgno> pages{};  // the first kListedMax of them
  bool in_sums = false;       // the stored checksums do not give the position's

  void add(Pgno pgno) {
    if (++count <= kListedMax) pages.push_back(pgno);
  }
  // As "30, 31, 77", and of many the first ones.
  std::string page_list() const;
  // A sentence; empty where there is no damage.
  std::string text() const;
};

}  // namespace litefs
