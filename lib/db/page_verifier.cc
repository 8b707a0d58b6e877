#include "db/page_verifier.h"

#include "db/apply/replica_files.h"
#include "db/lifecycle/lifecycle.h"

namespace litefs {
namespace {
// It stays in the processor's cache between the read and the hash.
constexpr uint32_t kVerifiedPieceBytes = 256U << 10;
}  // namespace

Status PageVerifier::step(uint64_t bytes_max) {
  for (uint64_t bytes = 0; bytes < bytes_max && !is_done_;) {
    const Result<uint64_t> read = check_piece();
    if (read.ok()) {
      bytes += read.value();
      busy_since_ms_.reset();
      continue;
    }
    if (read.error().code() != ErrorCode::kBusy) return read.error();
    const int64_t now_ms = database_->pages().now_ms();
    if (!busy_since_ms_) busy_since_ms_ = now_ms;
    if (now_ms - *busy_since_ms_ < kPatienceMs) return read.error();
    return Error(ErrorCode::kTimedOut, read.error().message());
  }
  return {};
}

Result<uint64_t> PageVerifier::check_piece() {
  const DatabaseInfo info = database_->info();
  if (info.state == DatabaseState::kStopped) return Error(ErrorCode::kIo, "it is stopped: " + info.detail);
  if (info.state != DatabaseState::kReady) {
    return Error(ErrorCode::kBusy, std::string("it is ") + database_state_name(info.state));
  }
  // Who wakes a replica's database has to tell the primary of what it finds (Node::wake_database).
  if (!database_->lifecycle().is_awake()) return Error(ErrorCode::kBusy, "its files cannot be opened now");
  if (!database_->replica().shown() && info.size_pages != 0) {
    return Error(ErrorCode::kBusy, "it is not known to be as on the primary yet");
  }
  if (next_ > info.size_pages) {
    TRY(finish());
    return uint64_t{0};
  }
  // Damage comes in runs, and each damaged page ends a piece.
  const size_t pages = follows_damage_ ? 1 : kVerifiedPieceBytes / info.page_size;
  const Pgno damaged = TRY(copier_.check_from(&next_, pages));
  checked_bytes_ = uint64_t{next_ - 1} * info.page_size;
  follows_damage_ = damaged != 0;
  if (damaged != 0) damage_.add(damaged);
  return uint64_t{pages} * info.page_size;
}

Status PageVerifier::finish() {
  damage_.in_sums = !TRY(database_->pages().sums_give_checksum());
  TRY(database_->pages().review_damage());
  is_done_ = true;
  return {};
}

}  // namespace litefs
