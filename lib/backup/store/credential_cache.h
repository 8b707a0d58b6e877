// Keeps a store's credentials. They are fetched when a request needs them. Those that expire are then renewed by a
// thread of their own, so that no request waits for their source while the old ones last.
// Thread rule: any thread that may block, many at once.
#pragma once

#include <algorithm>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "backup/store/backup_environment.h"
#include "env/net/http_pool.h"

namespace litefs {

inline constexpr int64_t kNeverExpiresMs = std::numeric_limits<int64_t>::max();

// `Credentials` can be compared, and has `expires_ms`, since 1970.
template <class Credentials>
class CredentialCache {
 public:
  // `http` is the pool that `fetch` uses. The destructor cancels it.
  CredentialCache(const BackupEnvironment& environment, HttpPool& http, std::function<Result<Credentials>()> fetch)
      : env_(environment), http_(http), fetch_(std::move(fetch)) {}
  ~CredentialCache() {
    http_.cancel();
    std::unique_ptr<Thread> renewer;  // ends after the lock
    MutexLock lock(mutex_);
    renewer = std::move(renewer_);
    changed_.notify_all();
  }
  CredentialCache(const CredentialCache&) = delete;
  CredentialCache& operator=(const CredentialCache&) = delete;

  // The errors are those of the fetch.
  Result<Credentials> current() {
    {
      MutexLock lock(mutex_);
      // The renewer's timer misses a step of the clock, and a suspension of the machine.
      if (is_due()) changed_.notify_all();
      if (has_usable() && (renewer_ || !is_due())) return *credentials_;
      // Those who wait share the outcome. Else each of them would wait for a silent source in turn.
      const bool has_waited = is_fetching_;
      while (is_fetching_) changed_.wait(mutex_);
      if (has_waited && failure_) return *failure_;
      if (has_waited && credentials_) return *credentials_;
      is_fetching_ = true;
    }
    return fetch_and_keep();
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

  bool is_due() const REQUIRES(mutex_) { return !is_fetching_ && env_.clock.wall_ms() >= renew_at_ms_; }

  // By the thread that has set is_fetching_.
  Result<Credentials> fetch_and_keep() {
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
    changed_.notify_all();
    return keep(fetched);
  }

  void start_renewer() REQUIRES(mutex_) try {
    renewer_ = env_.runtime.start_thread("credentials", [this] {
      while (begin_renewal()) static_cast<void>(fetch_and_keep().ok());
    });
  } catch (const std::system_error&) {
    env_.log.warning("there is no thread to renew the backup's credentials, so requests wait for that");
  }

  // Waits until a renewal is due. False: the cache ends.
  bool begin_renewal() {
    MutexLock lock(mutex_);
    while (renewer_ && !(has_usable() && is_due())) {
      if (is_fetching_ || !has_usable()) {
        changed_.wait(mutex_);
      } else {
        const std::chrono::milliseconds left(std::min(renew_at_ms_ - env_.clock.wall_ms(), kRenewalLeadMs));
        env_.runtime.wait_until(changed_, mutex_, env_.runtime.now() + left);
      }
    }
    return is_fetching_ = renewer_ != nullptr;
  }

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
    if (has_end && !std::exchange(has_had_end_, true)) start_renewer();
    return *credentials_;
  }

  const BackupEnvironment& env_;
  HttpPool& http_;
  const std::function<Result<Credentials>()> fetch_;
  Mutex mutex_;  // a leaf
  CondVar changed_;
  bool is_fetching_ GUARDED_BY(mutex_) = false;
  std::optional<Credentials> credentials_ GUARDED_BY(mutex_);
  std::optional<Error> failure_ GUARDED_BY(mutex_);  // of the last fetch
  int64_t renew_at_ms_ GUARDED_BY(mutex_) = 0;
  bool has_had_end_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> renewer_ GUARDED_BY(mutex_);  // null while credentials have no end, and at the cache's end
};

}  // namespace litefs
