#include "fuse/fs/commit_outcomes.h"

namespace litefs {

void CommitOutcomes::failed(pid_t thread, const FileName& file, const Error& why) {
  if (thread == 0 || file.kind == FileKind::kDatabase || file.kind == FileKind::kShm) return;
  // The codes after which node/primary/commit_gate.h promises that nothing has happened.
  const bool is_refused =
      why.code() == ErrorCode::kReadOnly || why.code() == ErrorCode::kUnavailable || why.code() == ErrorCode::kBusy;
  MutexLock lock(mutex_);
  if (is_refused_.size() >= kThreadsMax) std::erase_if(is_refused_, [](const auto& one) { return one.second; });
  if (is_refused_.size() >= kThreadsMax && !is_refused_.contains(thread)) is_refused_.erase(is_refused_.begin());
  // SQLite tries to roll back after an unknown outcome, and those requests may be refused.
  bool& noted = is_refused_.try_emplace(thread, true).first->second;
  noted = noted && is_refused;
}

void CommitOutcomes::passed(pid_t thread) {
  MutexLock lock(mutex_);
  is_refused_.erase(thread);
}

std::string_view CommitOutcomes::take(pid_t thread) {
  MutexLock lock(mutex_);
  const auto noted = is_refused_.extract(thread);
  return noted && noted.mapped() ? kRefused : kUnknown;
}

}  // namespace litefs
