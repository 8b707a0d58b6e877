// The table of a database's life: what it allows, and what the database reports on the way.
#include "db/state/life.h"

#include <deque>
#include <set>
#include <utility>
#include <vector>

#include "db/capture/group_commit.h"
#include "node_fixture.h"

using namespace litefs;
using namespace litefs::test;

namespace {

using LifeEvents = std::vector<Life::Event>;

struct LifeNode {
  TempDir directory;
  TestNode node{directory.path()};
  const DatabaseEnvironment& env = node.database("app.db")->group_member().state.env;
};

struct LifeAfter {
  LifeAfter(const LifeNode& node, const LifeEvents& events) : status(node.env, "app.db") {
    for (const Life::Event event : events) on(event);
  }
  void on(Life::Event event, const std::string& why = "") {
    const CaptureLock lock(mutex);
    life.on(event, why);
  }
  std::pair<int, DatabaseState> state() {
    int phase = Life::kClosed;
    while (!life.is(static_cast<Life::Phase>(phase))) phase *= 2;
    return {phase, status.state()};
  }

  CaptureMutex mutex;
  StatusBoard status;
  Life life{status};
};

void check_life_step(LifeAfter& before, Life::Event event, LifeAfter& after) {
  const auto is_one_of = [event](const std::set<Life::Event>& events) { return events.contains(event); };
  CAPTURE(int{event});
  CAPTURE(before.state().first);
  CHECK(after.life.is_awake() == !after.life.is_evicted());
  if (before.life.is_replica() && after.life.is_primary()) CHECK(is_one_of({Life::kPromote, Life::kDiscard}));
  if (!before.life.is_replica() && after.life.is_replica()) CHECK(event == Life::kDemote);
  if (before.life.is_evicted() && after.life.is_open()) CHECK(event == Life::kReopen);
  if (before.life.is_started() && !after.life.is_started()) CHECK(is_one_of({Life::kClose, Life::kDiscard}));
  if (before.status.state() == after.status.state()) return;
  if (before.status.state() == DatabaseState::kStopped) CHECK(is_one_of({Life::kRetry, Life::kRecreate}));
  if (after.status.state() == DatabaseState::kReady) CHECK(after.life.is_started());
  if (after.status.state() == DatabaseState::kLoading) CHECK(after.life.is_open());
}

}  // namespace

TEST_CASE("in every state that a database can reach, role and readiness change only by their own events") {
  const LifeNode node;
  std::set<std::pair<int, DatabaseState>> seen;
  std::set<int> phases;
  std::set<Life::Event> used;
  for (std::deque<LifeEvents> paths(1); !paths.empty(); paths.pop_front()) {
    LifeAfter before(node, paths.front());
    if (!seen.insert(before.state()).second) continue;
    phases.insert(before.state().first);
    CHECK(before.life.allows(Life::kFail));
    CHECK(before.life.allows(Life::kDemote));
    CHECK(before.life.allows(Life::kOpen) == !before.life.is_started());
    CHECK(before.life.allows(Life::kPromote) == before.life.is_started());
    CHECK(before.life.allows(Life::kReopen) == before.life.is_evicted());
    for (int number = 0; number <= Life::kRecreate; ++number) {
      const auto event = static_cast<Life::Event>(number);
      if (!before.life.allows(event)) continue;
      used.insert(event);
      paths.emplace_back(paths.front()).push_back(event);
      LifeAfter after(node, paths.back());
      check_life_step(before, event, after);
    }
  }
  CHECK(phases.size() == 7);
  CHECK(used.size() == Life::kRecreate + 1);
}

TEST_CASE("a database stays ready, and its opens wait, while it is reopened and recovered") {
  const LifeNode node;
  LifeAfter database(node, {Life::kOpen, Life::kServe, Life::kEvict});
  const CaptureLock lock(database.mutex);
  CHECK(database.life.hold_opens([&]() NO_THREAD_SAFETY_ANALYSIS {
    for (const Life::Event event : {Life::kReopen, Life::kClose, Life::kReplay, Life::kRecover, Life::kOpen}) {
      database.life.on(event);
      CHECK(database.status.state() == DatabaseState::kReady);
      CHECK_FALSE(database.life.is_awake());
    }
    return database.life.is(Life::kPrimary);
  }));
  CHECK(database.life.is_awake());
}

TEST_CASE("a database reports why it is not replicated, and then the first error that has stopped it") {
  const LifeNode node;
  LifeAfter database(node, {});
  database.on(Life::kUnfollow, "it is locked");
  CHECK(database.status.info().detail == "not replicated: it is locked");
  CHECK(database.status.info().why_unreplicated == "it is locked");
  database.status.set_missing();
  database.on(Life::kFail, "first");
  database.on(Life::kFail, "second");
  CHECK(database.status.info().detail == "first");
  CHECK(database.status.info().why_unreplicated.empty());
  CHECK(database.status.info().is_missing);
  database.on(Life::kRetry);
  CHECK_FALSE(database.status.info().is_missing);
}
