#include "operations/changes/cursor_file.h"

#include <fcntl.h>
#include <sys/file.h>

#include <cerrno>

#include "base/text.h"
#include "web/answers.h"

namespace litefs::following {

std::string CursorFile::position_in(const std::string& content) {
  const std::string text = without_blanks(content);
  const Result<Position> position = parse_txid_or_position(text);
  return position.ok() && position_text(position.value()) == text ? text : "";
}

Status CursorFile::lock() {
  // In files.dir, a file that stays open for writing would be copied again and again.
  lock_ = Descriptor(open((path_ + kLockSuffix).c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0644));
  if (lock_.valid() && flock(lock_.get(), LOCK_EX | LOCK_NB) == 0) return {};
  const int error = errno;
  if (error == EWOULDBLOCK) return Error(ErrorCode::kBusy, "another command uses the cursor " + path_);
  return errno_error(error, "lock the cursor " + path_);
}

Result<std::string> CursorFile::position() const {
  if (!TRY(files_->exists(path_))) return Error(ErrorCode::kNotFound, "the cursor " + path_ + " does not exist");
  const Bytes bytes = TRY(files_->read_all(path_, kBytesMax));
  if (std::string position = position_in({bytes.begin(), bytes.end()}); !position.empty()) return position;
  return Error(ErrorCode::kCorrupt,
               "the cursor " + path_ + " has no position; remove it, and give -since or -snapshot");
}

Result<std::string> CursorFile::read() {
  was_moved_ = false;
  last_stored_.clear();
  return last_read_ = TRY(position());
}

Status CursorFile::store(const std::string& position) {
  TRY(files_->write_atomically(path_, as_bytes(position + "\n")));
  last_stored_ = position;
  return {};
}

// A return to the position that was read is no move: a replica undoes each change of a replicated file in that way.
Status CursorFile::check_unmoved() {
  if (heeds_others_ && !was_moved_) {
    const Result<std::string> now = position();
    was_moved_ = now.ok() && now.value() != last_read_ && now.value() != last_stored_;
  }
  return was_moved_ ? Error(ErrorCode::kCancelled, "another sender has moved the cursor " + path_) : Status();
}

}  // namespace litefs::following
