// Compares one top directory with the archive, and decides for each difference which side wins.
//
// That is done at each start, and whenever the archive is no continuation of the one that the directory has had. The
// *base* is the last round that both are known to share.
//
//   after a power cut, the file is empty               the archive wins
//   a new container has brought the file               see brought_files.h
//   the archive has changed the path since the base    the archive wins
//   the directory's changes do not count               the archive wins
//   the name is missing, and its directory has not     the archive wins: a volume is not mounted
//     changed since it was last checked, or its
//     volume is empty
//   after a power cut, the name is missing, or the     the archive wins
//     file is no newer than the archive's
//   anything else                                      the directory wins
//
// The archive's victory replaces a file unkept only if it is an earlier version out of the archive.
//
// Thread rule: one thread.
#pragma once

#include <set>
#include <string>

#include "files/brought_files.h"

namespace litefs {

struct ComparisonTerms {
  const std::set<std::string>* changed = nullptr;  // since the base; null: no base is known
  int64_t done_until_ns = 0;                       // as KeeperNote has it; 0: the directory has no marker
  bool own_changes_count = false;
  bool new_files_count = false;  // even if other changes do not
  bool has_power_cut = false;
  bool is_made_anew = false;        // by the application, so even an empty one is meant
  BroughtFiles* brought = nullptr;  // judges the files, if the directory is a new container's
};

// Watches all directories and linked files, and fills `parts.known`. What the directory wins is owed, and what the
// archive wins goes into `to_place`. Answers how many files have been removed from the directory.
Result<uint64_t> compare_with_archive(const KeeperParts& parts, Archive& archive, const std::string& root,
                                      const ComparisonTerms& terms, std::set<std::string>& to_place);

}  // namespace litefs
