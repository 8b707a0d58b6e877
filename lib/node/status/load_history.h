// A node's counters and lag at each second of its last minutes, with which the page's graphs begin.
// Thread rule: plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/metrics.h"
#include "base/types.h"

namespace litefs {

struct TimesTotal {
  static TimesTotal of(const Histogram& times) {
    const Histogram::Reading reading = times.read();
    return {reading.count(), reading.sum_ns / 1000};
  }

  uint64_t count = 0;
  uint64_t sum_us = 0;
};

struct LoadSample {
  int64_t at_ns = 0;  // by stopwatch_ns()
  Epoch epoch{};
  TimesTotal commit{};
  TimesTotal visible{};
  std::optional<int64_t> lag_ms{};
  std::optional<uint64_t> behind_txids{};  // of the slowest connected replica
};

// The oldest first.
using LoadHistory = std::vector<LoadSample>;

}  // namespace litefs
