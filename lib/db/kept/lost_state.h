// What a node keeps of a database before a resync, or a removal, overwrites what only it may have
// (docs/internals/architecture.md section 7).
//
// DATA/meta/NAME/lost/ has the files of each lost state; ID is its position, TXID-CHECKSUM, 16 hex digits each:
//
//   ID.manifest  says what it is; written last, so a state without one is unfinished
//   ID.db        version 1: the whole database as it was, as a SQLite database in rollback format
//   ID.sums, ID.pages, ID.base   version 2: the pages that the live database does not have (db/state/shared_pages.h)
//
// Version 1 depends on nothing, so it is used where it costs little: for a small database, where most pages differ,
// and where the file system can share blocks (FICLONE: btrfs, XFS). Nothing removes a lost state but people.
//
// MANIFEST: text, a line each, "KEY VALUE\n", in this order:
//
//   litefs-lost VERSION
//   database NAME
//   database-id HEX16
//   kept-at MS               wall clock, milliseconds since 1970
//   why TEXT                 control characters replaced by spaces
//   position EPOCH TXID CHECKSUM      HEX16 each: the state that is kept
//   diverged-at EPOCH TXID CHECKSUM   where this node began to be alone, as far as its log tells; or "unknown"
//   transactions N           from there to the position; or "unknown"
//   page-size BYTES
//   pages N
//   checksum HEX16           XXH3-64 of the lines before
//
// Thread rule: plain values and pure functions; they read files of a running node as well, which only adds states.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "env/file.h"

namespace litefs {

// The `why` of a state in DATA/deleted whose database has got other content.
inline constexpr const char* kWhyReplaced = "replaced";

struct LostState {
  std::string database;
  DatabaseId database_id;
  int64_t kept_wall_ms = 0;
  std::string why;
  Position position;
  std::optional<Position> diverged_at;
  std::optional<uint64_t> transactions;
  uint32_t page_size = 0;
  Pgno size_pages = 0;
  bool shares_pages = false;  // version 2

  std::string id() const;
  uint64_t size_bytes() const { return static_cast<uint64_t>(size_pages) * page_size; }

  Bytes encode() const;
  // kCorrupt for anything that encode() does not make.
  static Result<LostState> parse(ByteView manifest);
};

// Files of a lost state in its directory.
std::string lost_image_path(const std::string& lost_dir, const std::string& id);
std::string lost_manifest_path(const std::string& lost_dir, const std::string& id);

// All lost states of a data directory, by database, then time. A manifest that cannot be read is in `unreadable`, with
// the reason, and keeps no other from being listed.
struct LostStates {
  struct Entry {
    LostState state;
    std::string image_path;  // ID.db, or ID.pages
  };
  std::vector<Entry> entries;
  std::vector<Error> unreadable;
};
Result<LostStates> list_lost_states(FileSystem& files, const std::string& data_dir);
Result<LostState> read_manifest(FileSystem& files, const std::string& path);
// Adds the states of one directory, which need not exist.
Status read_manifests(FileSystem& files, const std::string& directory, LostStates& out);

}  // namespace litefs
