// How a front end shares the databases' files with applications. Each front end fills this in, in its own folder.
//
// The steps that differ as a whole, such as a start, are the front end's subclass of FileSharing
// (db/lifecycle/file_sharing.h). The parts of a database that serve all front ends decide by the properties here.
//
// Thread rule: plain values, which do not change once the node has them.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/file_choice.h"

namespace litefs {

class FileSharing;
struct DatabaseParts;

struct Sharing {
  // Is called once for each database.
  std::function<std::unique_ptr<FileSharing>(DatabaseParts&)> make{};

  bool uses_real_files = true;         // applications open and lock the files in DATA/db themselves
  bool tells_of_wal_close = false;     // the node hears when the last application closes a -wal
  bool finds_writes_past_wal = false;  // as db/capture/foreign_writes.cc describes
  bool may_be_bypassed = false;        // a plain SQLite can write the files, and nothing tells the node
  bool keeps_directory = false;        // applications see the DATA/db of the start, even if that is replaced
  bool writes_unasked = false;         // applications make and write files without asking the node
  bool pins_wal = false;               // a primary keeps WAL mode, and captures only with a WalPin
  bool finds_databases = false;        // the front end keeps looking for databases among ordinary files
  bool evicts = false;                 // idle databases give back their descriptors
  bool keeps_locks = false;            // an evicted database keeps the locks of its role
  bool is_foreign_directory = false;   // DATA/db leads to a directory that the node does not own

  FileChoice choice{};  // the files that are databases
  // Whether the pin of this database keeps out the writers that do not ask the node (sqlite/write_bar.h).
  std::function<bool(const std::string& name)> bars_writers = [](const std::string&) { return false; };
  // The owner of a replica's files, unless applications use the real files. Nothing: as on the primary.
  std::optional<uint32_t> replica_uid{};
  std::optional<uint32_t> replica_gid{};
};

}  // namespace litefs
