#include "base/metrics.h"

#include <thread>

#include "test.h"

namespace litefs {
namespace {

TEST_CASE("a duration at a bucket's bound is in that bucket, and a longer one is in the next") {
  for (size_t i = 0; i < Histogram::kBoundsUs.size(); ++i) {
    Histogram histogram;
    const int64_t bound_ns = Histogram::kBoundsUs[i] * 1000;
    histogram.add(bound_ns);
    histogram.add(bound_ns + 1, 2);
    const Histogram::Reading reading = histogram.read();
    if (i > 0) CHECK(reading.at_most[i - 1] == 0);
    CHECK(reading.at_most[i] == 1);
    CHECK(reading.at_most[i + 1] == 3);
    CHECK(reading.count() == 3);
    CHECK(reading.sum_ns == static_cast<uint64_t>(3 * bound_ns + 2));
  }
}

TEST_CASE("a negative duration counts as 0") {
  Histogram histogram;
  histogram.add(-5);
  CHECK(histogram.read().at_most[0] == 1);
  CHECK(histogram.read().sum_ns == 0);
}

TEST_CASE("a histogram loses nothing that two threads add at once") {
  Histogram histogram;
  const auto add = [&] {
    for (int i = 0; i < 100'000; ++i) histogram.add(3);
  };
  std::thread other(add);
  add();
  other.join();
  CHECK(histogram.read().count() == 200'000);
  CHECK(histogram.read().sum_ns == 600'000);
}

}  // namespace
}  // namespace litefs
