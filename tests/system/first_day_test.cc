// The first day of a replica, as its users have it: two web applications run under `exec` (web_applications.py), on a
// primary and on replicas that are new, come back with another history, or lose their primary. No application ever
// starts on half of the data, or on rows that were never in the cluster.
//
// LITEFS_TEST_ROUNDS: how many fresh starts; returns and restarts of the primary are two fifths of that.
#include <signal.h>
#include <unistd.h>

#include <filesystem>
#include <sstream>
#include <utility>

#include "support/cpp/sql.h"
#include "support/cpp/system_test.h"

using namespace litefs::test;

namespace {

// What both applications read at one time.
struct Seen {
  int64_t port = 0;
  int64_t notes = 0;
  int64_t last_note = 0;
  int64_t money = 0;
  int64_t transfers = 0;
  int64_t strangers = 0;
};

Seen parse_seen(const std::string& text) {
  Seen seen;
  std::istringstream in(text);
  int64_t strangers = 0;
  for (std::string what; in >> what;) {
    if (what == "port") in >> seen.port;
    if (what == "notes") in >> seen.notes >> seen.last_note >> strangers;
    if (what == "accounts") in >> seen.money >> seen.transfers >> strangers;
    seen.strangers += std::exchange(strangers, 0);
  }
  return seen;
}

std::string program() {
  const char* path = getenv("LITEFS_WEB_APPLICATIONS");
  return path ? path : "";
}

class Web {
 public:
  Web() : cluster(options()) {}

  void start(size_t index) {
    std::filesystem::remove(report(index));
    cluster.launch(index);
  }
  // What the applications saw when they began; nothing may have ended before.
  Seen wait_for_applications(size_t index) {
    for (Deadline deadline(wait_max()); !deadline.passed(); usleep(5000)) {
      if (std::filesystem::exists(report(index))) return parse_seen(read_text_file(report(index)));
      REQUIRE_MESSAGE(cluster.node(index).process()->running(), "the applications have ended at their start");
    }
    FAIL("the applications do not start");
    return {};
  }
  Seen start_and_wait(size_t index) {
    start(index);
    return wait_for_applications(index);
  }
  bool applications_run(size_t index) { return std::filesystem::exists(report(index)); }
  Seen ask(size_t index, const std::string& how, const std::string& path) {
    const std::string port = std::to_string(parse_seen(read_text_file(report(index))).port);
    return parse_seen(run_command({"/usr/bin/python3", program(), how, port, path}));
  }
  Seen now(size_t index) {
    Seen seen = ask(index, "get", "/notes");
    const Seen accounts = ask(index, "get", "/accounts");
    seen.money = accounts.money;
    seen.transfers = accounts.transfers;
    seen.strangers += accounts.strangers;
    return seen;
  }
  void write(int transactions) {
    ask(primary, "post", "/notes/" + std::to_string(transactions));
    ask(primary, "post", "/accounts/" + std::to_string(transactions));
  }
  // The applications take the signal that litefs forwards as their end.
  void stop(size_t index) {
    cluster.node(index).process()->signal(SIGTERM);
    cluster.node(index).process()->join();
  }
  // The node's databases get rows of which its cluster knows nothing.
  void write_as_stranger(size_t index) {
    const std::string directory = cluster.node(index).data() + "/db/";
    Sql notes(directory + "notes.db");
    notes.exec("INSERT INTO notes(author, text) VALUES('stranger', 'x')");
    Sql accounts(directory + "accounts.db");
    accounts.exec("INSERT INTO transfers(amount, note) VALUES(1, 'stranger')");
  }
  std::string report(size_t index) { return cluster.scratch("report" + std::to_string(index)); }

  Cluster cluster;
  size_t primary = 0;

 private:
  ClusterOptions options() {
    ClusterOptions options = cluster_options(2);
    options.exec = [](const Node& node) {
      const std::string scratch = std::filesystem::path(node.directory()).parent_path().string() + "/scratch";
      return "/usr/bin/python3 " + program() + " serve " + node.mount() + " " + scratch + "/report" +
             std::to_string(node.index());
    };
    return options;
  }
};

// As whole as the primary was, and nobody else's.
void check_whole(const Seen& seen, const Seen& primary) {
  CHECK(seen.notes >= primary.notes);
  CHECK(seen.notes == seen.last_note);
  CHECK(seen.transfers >= primary.transfers);
  CHECK(seen.money == 1000);
  CHECK(seen.strangers == 0);
}

int rounds() { return static_cast<int>(environment_number("LITEFS_TEST_ROUNDS", 3)); }

}  // namespace

TEST_CASE("applications on a new replica start with all that the primary has") {
  Web web;
  web.start_and_wait(0);
  web.write(200);
  // The primary remembers one that is deleted.
  App gone = web.cluster.open(0, "gone.db");
  gone.sql("CREATE TABLE t(x)");
  gone.close();
  run_command({"/usr/bin/rm", web.cluster.node(0).path("gone.db")});
  for (int round = 0; round < rounds(); round++) {
    CAPTURE(round);
    const Seen primary = web.now(0);
    check_whole(web.start_and_wait(1), primary);
    web.write(10);
    web.stop(1);
    std::filesystem::remove_all(web.cluster.node(1).data());
  }
}

TEST_CASE("applications on a replica that returns with another history never see it") {
  Web web;
  web.start_and_wait(0);
  web.write(50);
  web.start_and_wait(1);
  for (int round = 0; round < (rounds() * 2 + 4) / 5; round++) {
    CAPTURE(round);
    web.stop(1);
    const bool was_primary = round % 2 == 1;
    if (was_primary) {
      // Alone, as its own primary, for a while.
      web.cluster.configure_primary(1);
      web.start_and_wait(1);
      web.ask(1, "post", "/notes/3");
      web.stop(1);
      web.cluster.configure_primary(0);
    }
    web.write_as_stranger(1);
    web.write(5);
    const Seen primary = web.now(0);
    web.start(1);
    if (was_primary) {
      // Its epoch is above the primary's, which refuses it until it has been started again.
      for (Deadline deadline(wait_max()); !deadline.passed() && !web.cluster.log_contains(1, "higher-epoch");) {
        usleep(10000);
      }
      CHECK_FALSE(web.applications_run(1));
      web.stop(0);
      web.start_and_wait(0);
    }
    check_whole(web.wait_for_applications(1), primary);
  }
}

TEST_CASE("while the primary is away its replica's applications start with what they had") {
  Web web;
  web.start_and_wait(0);
  web.write(50);
  web.start_and_wait(1);
  for (int round = 0; round < (rounds() * 2 + 4) / 5; round++) {
    CAPTURE(round);
    web.write(5);
    const Seen primary = web.now(0);
    web.cluster.wait_for_equal();
    web.stop(0);
    check_whole(web.now(1), primary);
    web.stop(1);
    check_whole(web.start_and_wait(1), primary);
    check_whole(web.start_and_wait(0), primary);
    web.write(5);
    web.cluster.wait_for_equal();
    check_whole(web.now(1), web.now(0));
  }
}

TEST_CASE("a new replica whose primary is not there waits, and says so") {
  Web web;
  // A primary that has no tables yet when its replica connects has nothing for which the replica could wait.
  const Seen primary = web.start_and_wait(0);
  web.stop(0);
  web.start(1);
  for (Deadline deadline(wait_max()); !deadline.passed() && !web.cluster.log_contains(1, "applications wait");) {
    usleep(10000);
  }
  CHECK(web.cluster.log_contains(1, "applications wait"));
  CHECK_FALSE(web.applications_run(1));
  SpawnOptions status;
  status.argv = {getenv("LITEFS_BIN"), "status", "-data", web.cluster.node(1).data()};
  auto asked = Process::spawn(status);
  CHECK(asked->read_all().find("not ready: it waits for the primary") != std::string::npos);
  CHECK(asked->join().code == 3);
  web.start_and_wait(0);
  check_whole(web.wait_for_applications(1), primary);
}

// Answers what the replica has, too.
static Seen write_and_stop_primary(Web& web) {
  web.start_and_wait(0);
  web.write(20);
  web.start_and_wait(1);
  const Seen before = web.now(0);
  web.cluster.wait_for_equal();
  web.stop(0);
  return before;
}

TEST_CASE("a primary whose databases are gone has them back before its applications start") {
  Web web;
  const Seen before = write_and_stop_primary(web);
  for (const char* part : {"/db", "/meta"}) std::filesystem::remove_all(web.cluster.node(0).data() + part);
  check_whole(web.start_and_wait(0), before);
}

TEST_CASE("a replica keeps its databases when the primary comes back empty, and becomes the primary by the advice") {
  Web web;
  const Seen before = write_and_stop_primary(web);
  const std::string lost = web.cluster.node(0).data();
  std::string said;
  SUBCASE("its whole disk is gone") {
    std::filesystem::remove_all(lost);
    said =
        "the replica may have the last copy. To go on from a replica's data, run 'litefs promote -force' on that "
        "replica";
  }
  SUBCASE("its databases are gone") {
    std::filesystem::remove_all(lost + "/db");
    std::filesystem::remove_all(lost + "/meta");
    web.cluster.node(1).process()->signal(SIGSTOP);  // so that it does not get them back
    said = "perhaps the last copy. To go on from a replica's data, run 'litefs promote -force' on that replica";
  }
  // Without applications, which would make new databases.
  SpawnOptions bare;
  bare.argv = {getenv("LITEFS_BIN"),
               "mount",
               "-config",
               web.cluster.node(0).directory() + "/litefs.yml",
               "--",
               "sleep",
               "1000000"};
  bare.output_path = web.cluster.scratch("bare");
  auto empty = Process::spawn(bare);
  for (Deadline deadline(wait_max()); !deadline.passed(); usleep(10000)) {
    if (read_text_file(bare.output_path).find("primary epoch=") != std::string::npos) break;
  }
  web.cluster.node(1).process()->signal(SIGCONT);
  for (Deadline deadline(wait_max()); !deadline.passed() && !web.cluster.log_contains(1, said);) usleep(10000);
  CHECK(web.cluster.log_contains(1, said));
  check_whole(web.now(1), before);

  // The advice, followed.
  run_command({getenv("LITEFS_BIN"), "promote", "--force", "-data", web.cluster.node(1).data()});
  web.cluster.expect_primary(1);
  web.primary = 1;
  check_whole(web.now(1), before);
  web.write(5);
  for (Deadline deadline(wait_max()); read_text_file(lost + "/node").find("primary http") == std::string::npos;
       usleep(10000)) {
    REQUIRE_FALSE(deadline.passed());
  }
  empty->signal(SIGTERM);
  empty->join();
  check_whole(web.start_and_wait(0), web.now(1));
}
