// Keeps a store's credentials. They are fetched when a request needs them, and again before they expire. If that fails,
// the old ones serve as long as they last. Thread rule: any thread that may block, many at once.
#pragma once

#include <algorithm>
#include <functional>
#include <limits>
#include <optional>

#include "backup/store/backup_environment.h"

namespace litefs {

inline constexpr int64_t kNeverExpiresMs = std::numeric_limits<int64_t>::max();

// `Credentials` can be compared, and has `expires_ms`, since 1970.
template <class Credentials>
class CredentialCache {
 public:
  CredentialCache(const BackupEnvironment& environment, std::function<Result<Credentials>()> fetch)
      : env_(environment), fetch_(std::move(fetch)) {}

  // The errors are those of the fetch.
  Result<Credentials> current() {
    {
      MutexLock lock(mutex_);
      if (has_usable() && (is_fetching_ || env_.clock.wall_ms() < renew_at_ms_)) return *credentials_;
      // Those who wait share the outcome. Else each of them would wait for a silent source in turn.
      const bool has_waited = is_fetching_;
      while (is_fetching_) fetch_ended_.wait(mutex_);
      if (has_waited && failure_) return *failure_;
      if (has_waited && credentials_) return *credentials_;
      is_fetching_ = true;
    }
    const Result<Credentials> fetched = fetch_();
    const bool is_old_kept = [&] {
      MutexLock lock(mutex_);
      return !fetched.ok() && !failure_ && has_usable();
    }();
    if (is_old_kept && fetched.error().code() != ErrorCode::kCancelled) {
      env_.log.warning("the credentials for the backup are not renewed yet").error(fetched.error());
    }
    MutexLock lock(mutex_);
    is_fetching_ = false;
    fetch_ended_.notify_all();
    return keep(fetched);
  }

  // Says that the store no longer takes these, and fetches again. The answer may be the same ones.
  Result<Credentials> in_place_of(const Credentials& refused) {
    {
      MutexLock lock(mutex_);
      if (credentials_ == refused) credentials_.reset();
    }
    return current();
  }

 private:
  // Credentials are renewed so long before they expire. Those without an end are read again at this interval.
  static constexpr int64_t kRenewalLeadMs = 5 * 60'000;
  static constexpr int64_t kRenewalPauseMs = 10'000;  // after a failure, while the old ones last

  bool has_usable() const REQUIRES(mutex_) { return credentials_ && env_.clock.wall_ms() < credentials_->expires_ms; }

  Result<Credentials> keep(const Result<Credentials>& fetched) REQUIRES(mutex_) {
    const int64_t now_ms = env_.clock.wall_ms();
    if (!fetched.ok()) {
      failure_ = fetched.error();
      renew_at_ms_ = now_ms + kRenewalPauseMs;
      return has_usable() ? *credentials_ : fetched;
    }
    failure_.reset();
    credentials_ = fetched.value();
    // In an outage EC2 serves credentials past their date, and S3 goes on taking them.
    if (credentials_->expires_ms <= now_ms) credentials_->expires_ms = now_ms + 2 * kRenewalLeadMs;
    const int64_t life_ms = credentials_->expires_ms - now_ms;
    const bool has_end = credentials_->expires_ms != kNeverExpiresMs;
    renew_at_ms_ = now_ms + (has_end ? std::max(life_ms / 2, life_ms - kRenewalLeadMs) : kRenewalLeadMs);
    return *credentials_;
  }

  const BackupEnvironment& env_;
  const std::function<Result<Credentials>()> fetch_;
  Mutex mutex_;  // a leaf
  CondVar fetch_ended_;
  bool is_fetching_ GUARDED_BY(mutex_) = false;
  std::optional<Credentials> credentials_ GUARDED_BY(mutex_);
  std::optional<Error> failure_ GUARDED_BY(mutex_);  // of the last fetch
  int64_t renew_at_ms_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
