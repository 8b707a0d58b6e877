// Recognises plain files that programs use without SQLite's locks, so that the node refuses them before it changes
// them.
//
// Turso has SQLite's file format, but its own locks and its own index of the WAL. The node would miss Turso's commits,
// and the node's locks would keep Turso from opening the file. Each of these signs shows Turso:
//
//   NAME-tshm exists                  Turso's index in its mode multiprocess_wal, which stays after a close
//   the first byte is locked          Turso locks the whole file while it is open. SQLite never locks that byte
//   header bytes 92-95 repeat 96-99   Turso has created the file. SQLite stores the change counter in 92-95
//
// node-sqlite3-wasm and SQLite's VFS unix-dotfile lock a database by creating the directory NAME.lock. They have no
// shared memory, so they cannot open the file once the node has switched it to WAL mode.
//
// A lock shows only while the program runs, and at the next start the node comes first. So the node remembers a lock by
// an empty file, DATA/other-engines/turso/NAME or DATA/other-engines/dotfile/NAME, which only the user deletes.
//
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "db/state/paths.h"
#include "env/file.h"
#include "sqlite/file_name.h"

namespace litefs {

inline constexpr std::string_view kLockDirectorySuffix = ".lock";

class OtherEngines {
 public:
  OtherEngines(FileSystem& files, const std::string& data_dir, const std::string& database_name);

  // kBusy, with the sign and the remedy: Turso uses the file. A file that is missing passes.
  [[nodiscard]] Status check_not_turso() const;
  // The only sign that can appear while the node has its locks on the file.
  [[nodiscard]] bool has_turso_index() const;

  [[nodiscard]] bool has_lock_directory() const;
  // Remembers that NAME.lock has appeared, if the file is empty or a database that is not in WAL mode.
  [[nodiscard]] Status note_lock_directory() const;
  // kBusy, with the remedy: NAME.lock has been seen, so the file must not be switched to WAL mode.
  [[nodiscard]] Status check_may_switch() const;

 private:
  [[nodiscard]] Status create_marker(const std::string& path) const;

  FileSystem& files_;
  std::string data_dir_;
  std::string database_;
  std::string turso_marker_;
  std::string dotfile_marker_;
};

}  // namespace litefs
