#include "db/files/outgoing_file.h"

#include <utility>

#include "sqlite/locks.h"

namespace litefs {
namespace {

// SQLite refuses a database whose read version is above 2 (its file format, section 1.3.3).
constexpr uint64_t kReadVersionOffset = 19;
constexpr uint8_t kUnknownReadVersion[] = {0xff};

}  // namespace

OutgoingFile::OutgoingFile(CommittedState& state, OpenFiles& files) : state_(state), files_(files) {
  if (!files.writer || !state.env.sharing.uses_real_files) return;
  Result<std::unique_ptr<File>> opened = state.env.files.open(state.paths.database(), OpenMode::kReadWrite);
  if (!opened.ok()) return;
  const Result<FileInfo> named = opened.value()->info();
  const Result<FileInfo> written = files.writer->database_file().info();
  if (!named.ok() || !written.ok() || !named.value().is_same_file(written.value())) return;
  file_ = std::move(opened).value();
  // This fails if a connection is just taking its SHARED lock. The other two steps do not depend on it.
  static_cast<void>(file_->try_lock(kPendingByte, 1, LockKind::kExclusive).ok());
}

bool OutgoingFile::complete() {
  if (!file_ || files_.writer->frames_to_checkpoint() == 0) return true;
  if (!state_.log().sync().ok()) return false;
  const Result<CheckpointOutcome> moved = files_.writer->checkpoint(true);
  return moved.ok() && moved.value().backfilled == moved.value().max_frame;
}

Status OutgoingFile::spoil() {
  if (!file_ || TRY(file_->info()).links > 1) return {};
  TRY(state_.sync_control());
  return file_->write_at(kReadVersionOffset, kUnknownReadVersion);
}

}  // namespace litefs
