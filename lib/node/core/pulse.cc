#include "node/core/pulse.h"

#include <utility>

namespace litefs {

bool may_idle(const Options& options) {
  const bool is_linked = options.fuse_dir.empty() && !options.program.serve.is_on;
  const bool is_static_primary = options.candidate && !options.lease.elects() && !options.lease.promote;
  return is_linked && is_static_primary && !options.backup.is_on() && !options.changes.is_on();
}

WorkerPool::Size pool_size(const Options& options, size_t kept, size_t threads) {
  return {.kept = may_idle(options) ? kept : threads, .max = threads};
}

class Pulse::PacedTimer final : public Timer {
 public:
  PacedTimer(Pulse& pulse, std::function<void()> look)
      : pulse_(pulse), look_(std::move(look)), own_(pulse.threads_.loop.timer(look_)) {
    pulse_.timers_.push_back(this);
  }
  ~PacedTimer() override { std::erase(pulse_.timers_, this); }

  void start(int64_t after_ms, int64_t repeat_ms) override {
    CHECK(repeat_ms > 0 && repeat_ms <= kBeatMs);
    repeat_ms_ = repeat_ms;
    pulse_.wake();
    if (!pulse_.is_slow_) own_->start(after_ms, repeat_ms);
  }
  void stop() override {
    repeat_ms_ = 0;
    own_->stop();
  }

  void set_slow(bool is_slow) {
    if (repeat_ms_ != 0) is_slow ? own_->stop() : own_->start(0, repeat_ms_);
  }
  void beat() {
    if (repeat_ms_ != 0) look_();
  }

 private:
  Pulse& pulse_;
  const std::function<void()> look_;
  const std::unique_ptr<Timer> own_;
  int64_t repeat_ms_ = 0;  // 0: it is stopped
};

void Pulse::start() {
  beat_ = threads_.loop.timer([this] { beat(); });
  beat_->start(kBeatMs, kBeatMs);
}

// The state stays kWoken from here on, so no later wake() touches the loop.
void Pulse::stop() {
  beat_.reset();
  state_ = State::kWoken;
  set_slow(false);
}

std::unique_ptr<Timer> Pulse::timer(std::function<void()> look) {
  return std::make_unique<PacedTimer>(*this, std::move(look));
}

void Pulse::wake() {
  if (state_.exchange(State::kWoken) == State::kIdle) threads_.loop.post([this] { set_slow(false); });
}

void Pulse::post_chore(std::function<void()> job) {
  is_slow_ ? chores_.push_back(std::move(job)) : threads_.workers.post(std::move(job));
}

void Pulse::beat() {
  if (!is_slow_) {
    // If a wake() comes in between, the exchange fails. A later one finds kIdle, and posts the way back.
    State seen = state_;
    const State next = seen == State::kWoken ? State::kCalm : State::kIdle;
    if (!state_.compare_exchange_strong(seen, next) || next != State::kIdle) return;
    set_slow(true);
  }
  beats_ = (beats_ + 1) % kBeatsForChores;
  for (PacedTimer* timer : timers_) timer->beat();
  if (chores_.empty()) return;
  threads_.workers.post([chores = std::exchange(chores_, {})] {
    for (const std::function<void()>& chore : chores) chore();
  });
}

void Pulse::set_slow(bool is_slow) {
  if (std::exchange(is_slow_, is_slow) == is_slow) return;
  for (PacedTimer* timer : timers_) timer->set_slow(is_slow);
}

}  // namespace litefs
