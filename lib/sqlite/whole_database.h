// Whether a closed database's file is all there, and the smallest one that is. Thread rule: plain functions.
#pragma once

#include <optional>

#include "env/file.h"
#include "sqlite/header.h"

namespace litefs {

// Whether a file of this size has as many pages as its header says. kInvalid, with the reason: it has not, or the
// header does not say (or is not to be trusted, by lockBtree's rule) and could be that of a copy that was cut off, too.
Status check_whole(const DatabaseHeader& header, uint64_t file_bytes);
// Nothing: the file is no database, or lacks pages. As for SQLite, a header without a size means the file's.
Result<std::optional<DatabaseHeader>> header_if_whole(File& file);

// How far a size may lie beyond the pages that are there. A crash may take the end of a file, and never this much.
inline constexpr uint64_t kAbsentPagesMax = uint64_t{1} << 24;

// Whether a header or a commit frame can mean the size that it names, if the files have at most `present_pages`. To be
// asked before anything is kept for each page. kCorrupt names `path`.
Status check_size_is_possible(const std::string& path, Pgno size_pages, uint64_t present_pages);

inline constexpr uint32_t kNewPageSize = 4096;

// As `PRAGMA journal_mode=WAL` leaves a new database, but for the local bytes.
Bytes empty_first_page();

}  // namespace litefs
