#include "serve/database/mixed_file.h"

#include <functional>
#include <string>

#include "env/birth_time.h"
#include "sqlite/tree_check.h"

namespace litefs {
namespace {

constexpr const char* kMixingNotePrefix = "mixed-";

// A later file may get the same inode.
Result<std::string> mixing_note_name(File& file, Mixing mixing) {
  const uint64_t inode = TRY(file.info()).inode;
  return kMixingNotePrefix + hex16(inode) + hex16(static_cast<uint64_t>(birth_time_ns(file))) +
         (mixing == Mixing::kCertain ? "" : "-perhaps");
}

Result<bool> is_note_true(const std::string& name, const OnDisk& disk) REQUIRES(capture_mutex) {
  if (name == TRY(mixing_note_name(*disk.files->file, Mixing::kCertain))) return true;
  if (name != TRY(mixing_note_name(*disk.files->file, Mixing::kPossible))) return false;
  return TRY(check_trees(disk.page_size, disk.size_pages, std::bind_front(&OnDisk::read, &disk))) ==
         TreeState::kDamaged;
}

}  // namespace

Status note_mixing(CommittedState& state, File& file, Mixing mixing) {
  const std::string name = TRY(mixing_note_name(file, mixing));
  TRY(state.env.files.open(state.paths.meta() + "/" + name, OpenMode::kCreate));
  return state.env.files.sync_directory(state.paths.meta());
}

Result<bool> is_mixed_file(CommittedState& state, const OnDisk& disk) {
  if (!TRY(state.env.files.exists(state.paths.meta()))) return false;
  for (const std::string& name : TRY(state.env.files.list(state.paths.meta()))) {
    if (!name.starts_with(kMixingNotePrefix)) continue;
    if (!TRY(is_note_true(name, disk))) {
      TRY(state.env.files.remove(state.paths.meta() + "/" + name));
      continue;
    }
    state.env.log
        .error(
            "a file that was put over a database has met that database's WAL, and is not replicated: use 'litefs "
            "import', or run PRAGMA wal_checkpoint(TRUNCATE) and close all connections first")
        .kv("database", state.paths.name());
    return true;
  }
  return false;
}

}  // namespace litefs
