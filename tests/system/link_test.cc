// The connection between two nodes: what is wrong with one database is that database's matter, what is not replicated
// is said, and how far a replica is behind.
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <thread>

#include "support/cpp/system_test.h"

using namespace litefs::test;
namespace fs = std::filesystem;

namespace {

template <class Condition>
void wait_until(Condition condition) {
  const auto deadline = case_deadline();
  while (!condition()) {
    REQUIRE(std::chrono::steady_clock::now() < deadline);
    std::this_thread::sleep_for(Millis(20));
  }
}

bool status_says(Cluster& cluster, size_t node, const std::string& text) {
  return cluster.status(node).json.find(text) != std::string::npos;
}

size_t times_logged(const Node& node, const std::string& text) {
  const std::string log = read_text_file(node.log_path());
  size_t times = 0;
  for (size_t at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) ++times;
  return times;
}

void insert(Cluster& cluster, const std::string& name) {
  cluster.open(0, name).sql("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(x, y); INSERT INTO t(x) VALUES(1)");
}

int64_t lag_file(Cluster& cluster, size_t node) {
  return std::stoll(cluster.run_app({"cat", cluster.node(node).path(".lag")}));
}

}  // namespace

TEST_CASE("a database that a replica cannot have keeps no other waiting, and both nodes say why") {
  Cluster cluster(cluster_options(2));
  cluster.start_primary();
  cluster.start_replica(1);
  insert(cluster, "good");
  cluster.wait_for_equal();
  // Where the node's own files of it would be.
  std::ofstream(fs::path(cluster.node(1).data()) / "meta/bad") << "a file";
  insert(cluster, "bad");
  cluster.wait_for_state(1, "bad", "stopped");
  wait_until([&] { return status_says(cluster, 0, "database bad is stopped"); });
  for (int i = 0; i < 20; ++i) {
    insert(cluster, "bad");
    insert(cluster, "good");
    const std::string position = cluster.position(0, "good");
    wait_until([&] { return cluster.position(1, "good") == position; });
  }
  CHECK(times_logged(cluster.node(0), "replica connected") == 1);
  CHECK(times_logged(cluster.node(0), "replica gone") == 0);
}

TEST_CASE("a copy that has changed under its replica is compared and put right, and the connection stays") {
  Cluster cluster(cluster_options(2));
  cluster.start_primary();
  cluster.start_replica(1);
  insert(cluster, "good");
  cluster.open(0, "bad").sql(
      "PRAGMA journal_mode=WAL; CREATE TABLE t(x, y); INSERT INTO t(x) VALUES('marked by the test')");
  cluster.wait_for_equal();
  for (const std::string file : {"/db/bad", "/db/bad-wal"}) {
    const std::string path = cluster.node(1).data() + file;
    const std::string content = read_text_file(path);
    std::fstream out(path, std::ios::binary | std::ios::in | std::ios::out);
    for (size_t at = content.find("marked"); at != std::string::npos; at = content.find("marked", at + 1)) {
      out.seekp(static_cast<std::streamoff>(at)) << "M";
    }
  }
  cluster.open(0, "bad").sql("INSERT INTO t(x) VALUES(2)");
  wait_until([&] { return cluster.log_contains(1, "a database cannot take what comes"); });
  insert(cluster, "good");
  cluster.wait_for_equal();
  cluster.check_same("bad");
  cluster.check_same("good");
  CHECK(times_logged(cluster.node(0), "replica connected") == 1);
  CHECK(times_logged(cluster.node(0), "replica gone") == 0);
  wait_until([&] { return lag_file(cluster, 1) == 0; });
}

TEST_CASE("an orderly restart of the primary is a line when it goes and one when it is back") {
  Cluster cluster(cluster_options(2));
  cluster.start_primary();
  cluster.start_replica(1);
  insert(cluster, "app");
  cluster.wait_for_equal();
  const std::string before = read_text_file(cluster.node(1).log_path());
  cluster.restart(0);
  insert(cluster, "app");
  cluster.wait_for_equal();
  const std::string lines = read_text_file(cluster.node(1).log_path()).substr(before.size());
  INFO(lines);
  CHECK(std::count(lines.begin(), lines.end(), '\n') <= 2);
  CHECK(lines.find("connection to the primary lost") != std::string::npos);
}

TEST_CASE("a second primary whose URL is the first one's says so") {
  Cluster cluster(cluster_options(2));
  cluster.start_primary();
  cluster.start_replica(1);
  cluster.stop(1);
  const std::string path = cluster.node(1).directory() + "/litefs.yml";
  std::string text = read_text_file(path);
  text.replace(text.find("candidate: false"), 16, "candidate: true");
  std::ofstream(path) << text;
  cluster.start(1);
  wait_until([&] { return status_says(cluster, 1, "a primary, too"); });
  CHECK(cluster.log_contains(1, "this primary is not where replicas look for it"));
  CHECK_FALSE(status_says(cluster, 0, "a primary, too"));
}

TEST_CASE("the lag of a replica counts the primary's silence, through the end of the connection") {
  Cluster cluster(cluster_options(2));
  cluster.start_replica(1);
  CHECK(cluster.run_app({"cat", cluster.node(1).path(".lag")}) == "+2147483647");
  CHECK(status_says(cluster, 1, "refused"));
  cluster.start_primary();
  CHECK(cluster.run_app({"cat", cluster.node(0).path(".lag")}) == "+000000000\n");
  insert(cluster, "app");
  cluster.wait_for_equal();
  wait_until([&] { return lag_file(cluster, 1) == 0; });
  REQUIRE(::kill(cluster.node(0).process()->pid(), SIGSTOP) == 0);
  const auto since = std::chrono::steady_clock::now();
  int64_t last_ms = 0;
  // The node takes its primary for dead after ten seconds, and has then no connection.
  while (!status_says(cluster, 1, "\"connected\": false")) {
    const int64_t now_ms = lag_file(cluster, 1);
    CHECK(now_ms >= last_ms);
    last_ms = now_ms;
    REQUIRE(std::chrono::steady_clock::now() < case_deadline());
  }
  // All of the silence counts, when the node has looked again.
  wait_until([&] {
    const auto silent = std::chrono::duration_cast<Millis>(std::chrono::steady_clock::now() - since);
    return lag_file(cluster, 1) + 3000 > silent.count();
  });
  REQUIRE(::kill(cluster.node(0).process()->pid(), SIGCONT) == 0);
  wait_until([&] { return lag_file(cluster, 1) == 0; });
}
