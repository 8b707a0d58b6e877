// A replica whose primary becomes another one.
#include "repl/fixture.h"
#include "test.h"

using namespace litefs;
using namespace litefs::test;

TEST_CASE("a handoff names the new primary") {
  TempDir dir;
  TestPrimary primary(dir.path());
  TestReplica replica;
  replica.follow(primary.address());
  REQUIRE(primary.wait_replicas(1));
  primary.thread().call([&] { primary.server().goodbye(wire::GoodbyeReason::kHandoff, "moving", "http://next:1"); });
  CHECK(replica.wait([&] { return replica.farewell.new_primary_url == "http://next:1"; }));
  CHECK(replica.farewell.reason == wire::GoodbyeReason::kHandoff);
  CHECK(replica.wait([&] { return replica.ended == 1; }));
}

TEST_CASE("a replica changes to another primary when it is told to, and finds one that was down") {
  TempDir dir;
  TempDir other_dir;
  TestPrimary primary(dir.path());
  TestReplica replica;
  replica.follow("127.0.0.1:1");  // nobody listens there
  auto attempts = [&] { return replica.thread().call([&] { return replica.connector().status().attempts; }); };
  const auto until = case_deadline();
  while (attempts() < 3 && std::chrono::steady_clock::now() < until) std::this_thread::yield();
  CHECK(attempts() >= 3);
  replica.follow(primary.address());
  REQUIRE(replica.wait_position("a.db", primary.commit("a.db")));
  TestPrimary other(other_dir.path());
  other.commit("b.db");
  replica.follow(other.address());
  CHECK(replica.wait_position("b.db", other.position("b.db")));
  CHECK(primary.wait_replicas(0));
  CHECK(replica.wait([&] { return replica.unknown.count("a.db") == 1; }));
}
