#include "node/core/retried_writes.h"

#include <utility>

namespace litefs {
namespace {
constexpr int64_t kWriteAgainMs = 500;
}  // namespace

void RetriedWrites::post(const std::string& what, Write write) {
  strand_->post([this, what, write = std::move(write)] {
    const Status written = write();
    if (written.ok()) {
      failed_.erase(what);
    } else if (failed_.insert_or_assign(what, write).second) {
      log_.warning("cannot note a change; trying again").kv("of", what).error(written.error());
    }
    has_failed_ = !failed_.empty();
  });
  if (!timer_) timer_ = loop_.timer([this] { retry(); });
  timer_->start(kWriteAgainMs, kWriteAgainMs);
}

void RetriedWrites::retry() {
  if (strand_->pending() != 0) return;
  if (!has_failed_) return timer_->stop();
  strand_->post([this] {
    std::erase_if(failed_, [](const auto& failed) { return failed.second().ok(); });
    has_failed_ = !failed_.empty();
  });
}

}  // namespace litefs
