// When a node may take the lease, by what it has read: the cases that a real server shows only with much trouble.
#include "lease/coordinator/coordinator_view.h"

#include "test.h"

namespace litefs {
namespace {

CoordinatorView view_of(uint64_t node, uint64_t run) {
  CoordinatorView view({.node = NodeId{node}}, run, {.ttl_ms = 10'000, .lock_delay_ms = 1000});
  return view;
}

// The keys after a write of node 1 in its run 1.
CoordinatorEntries written(uint64_t version, Epoch epoch, std::optional<NodeId> successor = std::nullopt) {
  CoordinatorView writer = view_of(1, 1);
  REQUIRE(writer.update({}, 0).ok());
  return {.record = {version, writer.write(epoch, std::nullopt, successor).record}};
}

TEST_CASE("an empty coordinator is trusted only by a node that knows of no epoch") {
  CoordinatorView view = view_of(2, 2);
  REQUIRE(view.update({}, 5).ok());
  CHECK(view.free_at_ms(Epoch{}) == 5);
  CHECK(view.free_at_ms(Epoch{3}) == 5 + 11'100);
}

TEST_CASE("a release that a backup brings back frees nothing") {
  CoordinatorView view = view_of(2, 2);
  REQUIRE(view.update(written(9, Epoch{8}), 0).ok());
  REQUIRE(view.update(written(4, Epoch{3}, NodeId{2}), 5).ok());
  CHECK(view.free_at_ms(Epoch{}) == 5 + 11'100);
  CHECK(view.next_epoch(Epoch{}) == Epoch{9});
}

TEST_CASE("a bucket keeps a released lease for its successor beyond the second in which it takes no write") {
  for (const bool is_in_bucket : {false, true}) {
    CoordinatorView view({.node = NodeId{1}}, 1, {.ttl_ms = 10'000}, is_in_bucket);
    REQUIRE(view.update(written(1, Epoch{1}, NodeId{2}), 0).ok());
    CHECK(view.free_at_ms(Epoch{1}) == (is_in_bucket ? 4000 : 1000));
    REQUIRE(view.update(written(2, Epoch{1}, NodeId{}), 0).ok());
    CHECK(view.free_at_ms(Epoch{1}) == 1000);
  }
}

TEST_CASE("a quiet holder's lease ends a TTL after a call, or with its record") {
  CoordinatorView holder = view_of(1, 1), view = view_of(2, 2);
  REQUIRE(holder.update({}, 0).ok());
  const std::string lock = holder.take(Epoch{1}).lock_value;
  const auto quiet = [&](uint64_t version) {
    return CoordinatorEntries{.lock = {version, lock},
                              .record = {version, holder.write(Epoch{1}, std::nullopt, std::nullopt, 200'000).record}};
  };
  REQUIRE(view.update(quiet(1), 0).ok());
  CHECK(view.awaits_call());
  CHECK(view.free_at_ms(Epoch{1}) == 203'000);
  view.called(50'000);
  view.called(55'000);
  CHECK(view.free_at_ms(Epoch{1}) == 50'000 + 11'100);
  // The holder may have looked for calls before that one, and written afterwards.
  REQUIRE(view.update(quiet(2), 56'000).ok());
  CHECK(view.awaits_call());
  CHECK(view.free_at_ms(Epoch{1}) == 56'000 + 203'000);
}

TEST_CASE("a node does not take the lease from a living copy of itself") {
  CoordinatorView view = view_of(1, 2);
  REQUIRE(view.update(written(1, Epoch{1}), 0).ok());
  CHECK(view.free_at_ms(Epoch{1}) == 0);
  REQUIRE(view.update(written(2, Epoch{1}), 5).ok());
  CHECK(view.free_at_ms(Epoch{1}) == 5 + 11'100);
}

TEST_CASE("a record that is cut short anywhere is refused") {
  for (CoordinatorEntries entries = written(1, Epoch{1}, NodeId{2}); !entries.record.value.empty();) {
    entries.record.value.pop_back();
    CHECK_FALSE(view_of(2, 2).update(entries, 0).ok());
  }
}

}  // namespace
}  // namespace litefs
