// Chooses the pause between two polls of the WALs.
//
// A short pause gives a lone commit to the replicas soon. In a stream of commits it slows the writer: each capture
// costs a timer's interrupt, and wakes the loop and every replica for one transaction. So captures are limited by a
// token bucket. Up to one in kBatchUs, and kBurst at once, follow each other with short pauses. Faster commits are
// captured in batches, kBatchUs apart. While no replica waits for them, the batches are longer. A writer that syncs its
// next commit already is such a stream, however slow its disk.
//
// It reads no clock. Thread rule: one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace litefs {

class PollPace {
 public:
  static constexpr int64_t kShortUs = 60;
  static constexpr int64_t kEmptyMaxUs = 500;  // while polls find nothing
  static constexpr int64_t kBatchUs = 800;
  static constexpr int64_t kLongBatchUs = 4000;
  static constexpr int64_t kUnawaitedBatchUs = 8000;
  static constexpr int64_t kBurst = 16;

  // The pause after a poll that found something, and ended at `now_us`. Longer than kShortUs: it collects a batch.
  int64_t after_capture(int64_t now_us, bool is_awaited = true) {
    const int64_t batch_us = is_awaited ? kBatchUs : kUnawaitedBatchUs;
    pause_us_ = kShortUs;
    full_at_us_ = std::max(full_at_us_, now_us) + batch_us;
    const int64_t pause_us = std::clamp(full_at_us_ - kBurst * batch_us - now_us, kShortUs, batch_us);
    return std::max(pause_us, std::exchange(is_held_, false) ? kLongBatchUs : 0);
  }
  // The pause after a poll that found nothing.
  int64_t after_nothing() { return pause_us_ = std::min(pause_us_ * 2, kEmptyMaxUs); }
  // The thread has slept until it was woken.
  void woken() { pause_us_ = kShortUs; }
  // The next kBurst captures have short pauses.
  void refill() { full_at_us_ = 0; }
  // The pause after this capture collects a long batch.
  void hold() { is_held_ = true; }

 private:
  bool is_held_ = false;
  int64_t pause_us_ = kShortUs;
  int64_t full_at_us_ = 0;  // when the bucket is full again, without further captures
};

}  // namespace litefs
