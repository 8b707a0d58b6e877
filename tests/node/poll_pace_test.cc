#include "node/primary/poll_pace.h"

#include "test.h"

namespace litefs {
namespace {

// Captures at each poll until the pause is a batch's, and answers the time then.
int64_t begin_stream(PollPace& pace, int64_t now_us) {
  for (int64_t i = 0; i < 2 * PollPace::kBurst; ++i) now_us += pace.after_capture(now_us);
  return now_us;
}

TEST_CASE("commits that are a batch's time apart are never batched") {
  PollPace pace;
  for (int64_t i = 1; i <= 1000; ++i) REQUIRE(pace.after_capture(i * PollPace::kBatchUs) == PollPace::kShortUs);
}

TEST_CASE("a writer that is already syncing its next commit gets one long batch") {
  PollPace pace;
  pace.hold();
  CHECK(pace.after_capture(PollPace::kBatchUs) == PollPace::kLongBatchUs);
  CHECK(pace.after_capture(2 * PollPace::kLongBatchUs) == PollPace::kShortUs);
}

TEST_CASE("a stream of commits is captured in batches after a burst of short pauses") {
  PollPace pace;
  int64_t now_us = 1'000'000;
  for (int64_t i = 0; i < PollPace::kBurst; ++i) {
    REQUIRE(pace.after_capture(now_us) == PollPace::kShortUs);
    now_us += PollPace::kShortUs;
  }
  now_us = begin_stream(pace, now_us);
  for (int i = 0; i < 1000; ++i, now_us += PollPace::kBatchUs)
    REQUIRE(pace.after_capture(now_us) == PollPace::kBatchUs);
}

TEST_CASE("a stream that no replica waits for has longer batches, until one does") {
  PollPace pace;
  int64_t now_us = 1'000'000;
  for (int64_t i = 0; i < 2 * PollPace::kBurst; ++i) now_us += pace.after_capture(now_us, false);
  REQUIRE(pace.after_capture(now_us, false) == PollPace::kUnawaitedBatchUs);
  REQUIRE(pace.after_capture(now_us, true) == PollPace::kBatchUs);
}

TEST_CASE("a stream's pauses become short again") {
  PollPace pace;
  int64_t now_us = begin_stream(pace, 1'000'000);
  SUBCASE("after a capture that took long") { now_us += PollPace::kBatchUs; }
  SUBCASE("when the bucket is refilled") { pace.refill(); }
  REQUIRE(pace.after_capture(now_us) == PollPace::kShortUs);
}

TEST_CASE("the pause grows up to a limit while polls find nothing") {
  PollPace pace;
  REQUIRE(pace.after_nothing() == 2 * PollPace::kShortUs);
  for (int i = 0; i < 100; ++i) REQUIRE(pace.after_nothing() <= PollPace::kEmptyMaxUs);
  REQUIRE(pace.after_nothing() == PollPace::kEmptyMaxUs);
  pace.woken();
  REQUIRE(pace.after_nothing() == 2 * PollPace::kShortUs);
}

}  // namespace
}  // namespace litefs
