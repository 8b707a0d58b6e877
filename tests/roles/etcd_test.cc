// Clusters whose lease a coordinator keeps. It lasts so long that it passes only when a node gives it back.
#include "lease/servers.h"
#include "roles/fixture.h"

using namespace litefs::test;

namespace {

std::string etcd_of(const CoordinatorServer& server) {
  return "  type: etcd\n  etcd: {url: \"" + server.url() + "\", key: app, ttl: 1h}\n";
}

constexpr const char* kNewRow = "CREATE TABLE IF NOT EXISTS t(v); INSERT INTO t VALUES(1)";

}  // namespace

TEST_SUITE_BEGIN("etcd");

TEST_CASE("a primary that stops hands off, and one that has missed commits does not take over but by force") {
  CoordinatorServer server({});
  Nodes nodes(2);
  nodes.configure_all_elected(etcd_of(server));
  nodes.start(0);
  nodes.write(kNewRow);
  nodes.start(1);
  nodes.check_same();
  until("both to be in sync", [&] { return nodes.litefs(0, {"cluster", "list"}).says("in sync"); });
  nodes.write(kNewRow);
  nodes.stop(0);
  nodes.write(kNewRow);
  CHECK(nodes.open(1).value("SELECT count(*) FROM t") == "3");
  nodes.stop(1);

  nodes.start(0);
  nodes.wait_for(0, "detail", "the newest transactions may be on node1");
  CHECK(nodes.status(0, "role") != "primary");
  SUBCASE("the other one comes back") {
    nodes.configure_elected(1, etcd_of(server) + "  candidate: false\n");
    nodes.start(1);
    CHECK(nodes.primary() == 0);
    CHECK(nodes.open(0).value("SELECT count(*) FROM t") == "3");
    CHECK(nodes.litefs(1, {"promote"}).says("no candidate"));
  }
  SUBCASE("by force") {
    nodes.insist(0, {"promote", "--force"});
    nodes.start(1);
    nodes.check_same();
    CHECK(nodes.open(1).value("SELECT count(*) FROM t") == "2");
    CHECK(nodes.has_lost(1));
  }
}

TEST_CASE("with lease.promote a node's commands run when it has become the primary") {
  CoordinatorServer server({});
  Nodes nodes(2);
  const std::string seen = nodes.cluster.scratch("role");
  nodes.configure_elected(0, etcd_of(server));
  nodes.configure_elected(1, etcd_of(server) + "  promote: true\nexec:\n  - {if-candidate: true, cmd: cp " +
                                 nodes.cluster.node(1).path(".role") + " " + seen + "}\n  - cmd: sleep 3600");
  nodes.start(0);
  nodes.write(kNewRow);
  nodes.start(1);
  until("the command", [&] { return !read_text_file(seen).empty(); });
  CHECK((read_text_file(seen) == "primary\n" || nodes.cluster.log_contains(1, "has not caught up")));
  nodes.check_same();
}

TEST_CASE("a node with the data of another cluster says so, and keeps it") {
  CoordinatorServer server({});
  Nodes nodes(2);
  nodes.start(0);
  nodes.write(kNewRow, "mine");
  nodes.stop(0);
  nodes.configure_all_elected(etcd_of(server));
  nodes.start(1);
  nodes.write(kNewRow);
  nodes.stop(1);
  nodes.start(0);
  nodes.wait_for(0, "detail", "and the lease is of cluster");
  CHECK(nodes.cluster.status(0).find("mine") != nullptr);
  nodes.start(1);
  CHECK(nodes.primary() == 1);
}

TEST_CASE("a voter that is started with a filter makes no majority, and loses its vote") {
  CoordinatorServer server({});
  Nodes nodes(3);
  const std::string by_quorum = "  demote-delay: 1s\ndurability: {level: quorum}";
  nodes.configure_all_elected(etcd_of(server) + by_quorum);
  nodes.start_all();
  nodes.wait_for_voters(3);
  nodes.stop(2);
  nodes.write("CREATE TABLE IF NOT EXISTS t(v)");
  nodes.insist(0, {"promote"});
  nodes.stop(1);
  nodes.configure_elected(1, etcd_of(server) + "  candidate: false\n  databases: [other]\n" + by_quorum);
  nodes.stop(0);
  for (size_t node : {1u, 2u}) nodes.start(node);
  nodes.wait_for(2, "detail", "Start one of them");
  nodes.start(0);
  nodes.wait_for_voters(2);
  CHECK(nodes.open(nodes.primary()).value("SELECT count(*) FROM t") == "0");
}

TEST_SUITE_END();
