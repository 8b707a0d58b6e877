// The mount without passthrough (docs/internals/fuse.md section 9): what is its own. The other suites run on it with
// LITEFS_TEST_PASSTHROUGH=off.
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "support/cpp/janitor.h"
#include "support/cpp/system_test.h"

using namespace litefs::test;

namespace {

// NOLINTNEXTLINE(concurrency-mt-unsafe): no test changes its environment
const char* program_named_by(const char* variable) { return getenv(variable); }

constexpr const char* kCount = "SELECT count(*) FROM t";
constexpr const char* kInsert = "INSERT INTO t(v) VALUES(1)";

ClusterOptions cached_options(size_t nodes) {
  ClusterOptions options = cluster_options(nodes);
  options.fuse_settings = {"passthrough: off"};
  return options;
}

template <class Condition>
void wait_until(Condition condition) {
  for (const Deadline deadline(wait_max()); !condition(); usleep(2000)) REQUIRE_FALSE(deadline.passed());
}

pid_t watchdog_of(const Process& node) {
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const std::string stat = read_text_file(entry.path() / "stat");
    const std::string name = "(litefs-watchdog) ";
    const size_t at = stat.find(name);
    // The state, then the parent.
    if (at != std::string::npos && std::stoi(stat.substr(at + name.size() + 2)) == node.pid()) return std::stoi(stat);
  }
  return 0;
}

mode_t mode_of(const std::string& path) {
  struct stat info;
  REQUIRE(stat(path.c_str(), &info) == 0);
  return info.st_mode & 0777;
}

// Opens the file, and answers whether the kernel has its first page then.
bool is_cached_after_open(const std::string& path) {
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  REQUIRE(file >= 0);
  void* page = mmap(nullptr, 1, PROT_READ, MAP_SHARED, file, 0);
  REQUIRE(page != MAP_FAILED);
  unsigned char state = 0;
  CHECK(mincore(page, 1, &state) == 0);
  munmap(page, 1);
  close(file);
  return state & 1;
}

// One node that setpriv or unshare starts, in a mount namespace of this process's own where anybody may open /dev/fuse.
class UnprivilegedNode {
 public:
  static constexpr uid_t kNobody = 65534;

  UnprivilegedNode() {
    REQUIRE(unshare(CLONE_NEWNS) == 0);
    REQUIRE(mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0);
    REQUIRE(mount("tmpfs", top_.path().c_str(), "tmpfs", 0, "mode=0777") == 0);
    REQUIRE(mknod(top_.file("device").c_str(), S_IFCHR, makedev(10, 229)) == 0);
    set_device_mode(0666);
    REQUIRE(mount(top_.file("device").c_str(), "/dev/fuse", nullptr, MS_BIND, nullptr) == 0);
    // The build may lie where that user cannot look.
    std::filesystem::copy_file(program_named_by("LITEFS_BIN"), top_.file("litefs"));
    std::filesystem::copy_file(program_named_by("LITEFS_APP"), top_.file("app"));
    configure("");
  }
  ~UnprivilegedNode() {
    node_.reset();
    umount2("/dev/fuse", MNT_DETACH);
    umount2(top_.path().c_str(), MNT_DETACH);
  }
  UnprivilegedNode(const UnprivilegedNode&) = delete;
  UnprivilegedNode& operator=(const UnprivilegedNode&) = delete;

  std::string path(const std::string& name) const { return top_.file(name); }
  void set_device_mode(mode_t mode) const { REQUIRE(chmod(path("device").c_str(), mode) == 0); }
  void configure(const std::string& fuse_line) const {
    std::ofstream(path("litefs.yml")) << "fuse:\n  dir: " << path("mount") << "\n  " << fuse_line
                                      << "\ndata: {dir: " << path("data") << "}\nhttp: {addr: '127.0.0.1:0'}\n";
  }
  static std::vector<std::string> as_nobody(const std::vector<std::string>& words) {
    const std::string id = std::to_string(kNobody);
    std::vector<std::string> all = {"/usr/bin/setpriv", "--reuid",     id,    "--regid", id,
                                    "--clear-groups",   "--pdeathsig", "keep"};
    all.insert(all.end(), words.begin(), words.end());
    return all;
  }
  Outcome run(const std::vector<std::string>& words) const { return try_command(as_nobody(words), path("output")); }
  Outcome litefs(const std::string& command) const {
    return run({path("litefs"), command, "-config", path("litefs.yml")});
  }
  std::unique_ptr<Process> spawn(const std::vector<std::string>& words, const std::string& output = "") {
    SpawnOptions options;
    options.argv = as_nobody(words);
    options.output_path = output;
    return Process::spawn(options);
  }
  App open() { return App(spawn({path("app"), "sql", path("mount/db")})); }

  void start() {
    node_ = spawn({path("litefs"), "mount", "-config", path("litefs.yml")}, path("log"));
    wait_until([&] {
      REQUIRE_MESSAGE(node_->running(), read_text_file(path("log")));
      return litefs("status").code == 0;
    });
  }
  ExitStatus end(int signal) {
    node_->signal(signal);
    return node_->join();
  }

 private:
  TempDir top_;
  std::unique_ptr<Process> node_;
};

bool has_fusermount() {
  const bool has = access("/usr/bin/fusermount3", X_OK) == 0 && access("/usr/bin/setpriv", X_OK) == 0;
  if (!has) MESSAGE("skipped: fusermount3 or setpriv is not installed");
  return has;
}

}  // namespace

TEST_CASE("the log, status and doctor say that the mount has no passthrough, and why") {
  Cluster cluster(cached_options(1));
  cluster.start_primary();
  const auto ask = [&](const std::string& command) {
    return try_command({program_named_by("LITEFS_BIN"), command, "-data", cluster.node(0).data()},
                       cluster.scratch(command));
  };
  CHECK(cluster.log_contains(0, "passthrough=off"));
  CHECK(cluster.status(0).json.contains(R"("reason": "fuse.passthrough is off")"));
  CHECK_FALSE(cluster.has_passthrough(0));
  CHECK(ask("status").says("passthrough off: fuse.passthrough is off"));
  CHECK(ask("doctor").says("without passthrough"));
}

TEST_CASE("a replica's readers see the pages that its checkpoints write, and an index of several blocks") {
  Cluster cluster(cached_options(2));
  start_pair(cluster);
  App writer = cluster.open(0, "db");
  App reader = cluster.open(1, "db");
  writer.sql("PRAGMA synchronous=OFF; INSERT INTO t VALUES(0, 0)");
  // More than the 16 MB after which a replica checkpoints, and than the 4,062 frames of the first block.
  writer.sql(
      "WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 4400) INSERT INTO t SELECT i, zeroblob(3500) "
      "FROM c");
  for (const std::string fill : {"'a'", "'b'"}) {
    cluster.wait_for_equal();
    CHECK(reader.value(kCount) == "4401");  // so the kernel has the pages
    writer.sql("UPDATE t SET v = printf('%.*c', 3500, " + fill + ")");
    cluster.wait_for_equal();
    CHECK(reader.value("SELECT count(*) FROM t WHERE substr(v, 3500) = " + fill) == "4401");
  }
  CHECK(std::filesystem::file_size(cluster.node(1).data() + "/db/db") > 16u << 20);
  CHECK(reader.value("PRAGMA quick_check") == "ok");
}

TEST_CASE("an open on a replica keeps the cached pages after a chmod on the primary") {
  Cluster cluster(cached_options(2));
  start_pair(cluster);
  App reader = cluster.open(1, "db");
  CHECK(reader.value(kCount) == "0");
  const std::string path = cluster.node(1).path("db");
  REQUIRE(is_cached_after_open(path));
  REQUIRE(chmod(cluster.node(0).path("db").c_str(), 0604) == 0);
  wait_until([&] { return mode_of(path) == 0604; });
  // The replica takes this only when it is done with the mode.
  cluster.open(0, "db").sql(kInsert);
  cluster.wait_for_equal();
  CHECK(is_cached_after_open(path));
}

TEST_CASE("a replica's database that is deleted and made again shows no page of the former one") {
  Cluster cluster(cached_options(2));
  cluster.start_primary();
  cluster.start_replica(1);
  for (const std::string value : {"1", "2", "3"}) {
    App writer = cluster.open(0, "db");
    writer.sql("BEGIN; CREATE TABLE t(v); INSERT INTO t VALUES(" + value + "); COMMIT");
    writer.close();
    cluster.wait_for_equal();
    App reader = cluster.open(1, "db");
    CHECK(reader.value("SELECT v FROM t") == value);
    reader.close();
    cluster.run_app({"remove", cluster.node(0).path("db")});
    wait_until([&] { return !std::filesystem::exists(cluster.node(1).data() + "/db/db"); });
  }
}

TEST_CASE("a connection that has all its pages cached gets errors once its node has ended") {
  for (const size_t node : {0, 1}) {
    for (const bool is_killed : {true, false}) {
      CAPTURE(node);
      CAPTURE(is_killed);
      Cluster cluster(cached_options(2));
      start_pair(cluster);
      App old = cluster.open(node, "db");
      CHECK(old.value(kCount) == "0");
      cluster.open(0, "db").sql(kInsert);
      cluster.wait_for_equal();
      CHECK(old.value(kCount) == "1");
      is_killed ? cluster.kill9(node) : cluster.stop(node);
      wait_until([&] { return old.try_sql(kCount).error != 0; });
      cluster.start(node);
      cluster.wait_for_state(node, "db", "ready");
      App writer = cluster.open(0, "db");
      writer.sql(kInsert);
      CHECK(old.try_sql(kCount).error != 0);
      // Its close must leave the new mount's -wal and -shm alone.
      old.close();
      writer.sql(kInsert);
      cluster.wait_for_equal();
      CHECK(cluster.open(node, "db").value(kCount) == "3");
    }
  }
}

TEST_CASE("if the watchdog is killed too, the next node ends the old connections before it commits") {
  Cluster cluster(cached_options(1));
  cluster.start_primary();
  App old = cluster.open(0, "db");
  old.sql("PRAGMA journal_mode=WAL; CREATE TABLE t(v)");
  App writing = cluster.open(0, "db");
  writing.sql(std::string("BEGIN IMMEDIATE; ") + kInsert);
  const pid_t watchdog = watchdog_of(*cluster.node(0).process());
  REQUIRE(watchdog != 0);
  REQUIRE(kill(watchdog, SIGKILL) == 0);
  CHECK(old.value(kCount) == "0");
  cluster.kill9(0);
  cluster.start_primary();
  cluster.wait_for_state(0, "db", "ready");
  App fresh = cluster.open(0, "db");
  fresh.sql(kInsert);
  CHECK(old.try_sql(kCount).error != 0);
  CHECK(writing.try_sql("COMMIT").error != 0);
  CHECK(fresh.value(kCount) == "1");
}

TEST_CASE("an ordinary user mounts through fusermount3, and a restart leaves applications no bare directory") {
  if (!has_fusermount()) return;
  UnprivilegedNode node;
  CHECK(node.litefs("doctor").says("a trial mount works without passthrough"));
  node.start();
  CHECK(node.litefs("status").says("passthrough off: "));
  const std::string ledger = node.path("committed");
  const auto insisting = node.spawn({node.path("app"), "insist", node.path("mount/db"), ledger}, node.path("insist"));
  const auto commits_again = [&] {
    const size_t before = read_text_file(ledger).size();
    wait_until([&] {
      REQUIRE(insisting->running());
      return read_text_file(ledger).size() > before;
    });
  };
  for (int64_t round = 0; round < 1 + environment_number("LITEFS_KILLS", 3); ++round) {
    commits_again();
    node.end(SIGKILL);
    node.start();
  }
  commits_again();
  insisting->signal(SIGTERM);
  CHECK(insisting->join().ok());
  const std::string committed = read_text_file(ledger);
  App app = node.open();
  const std::string last = std::to_string(std::count(committed.begin(), committed.end(), '\n'));
  CHECK(app.value("SELECT count(*) FROM insisted WHERE number <= " + last) == last);
  // Such a user cannot abort the connection, and the application has files open.
  CHECK(node.end(SIGTERM).ok());
  wait_until([&] { return app.try_sql("SELECT count(*) FROM insisted").error != 0; });
  CHECK(std::filesystem::is_empty(node.path("mount")));
}

TEST_CASE("an ordinary user's database stays usable after a chmod that takes the owner's bits") {
  if (!has_fusermount()) return;
  UnprivilegedNode node;
  node.start();
  App maker = node.open();
  maker.sql(std::string("PRAGMA journal_mode=WAL; CREATE TABLE t(v); ") + kInsert);
  maker.close();
  const std::string database = node.path("mount/db");
  const std::string real = node.path("data/db/db");
  CHECK(node.run({"/bin/chmod", "440", database}).code == 0);
  CHECK(mode_of(real) == 0640);
  CHECK(node.open().value(kCount) == "1");

  // A file that has lost them below the data directory gets them back.
  CHECK(node.end(SIGTERM).ok());
  node.start();
  REQUIRE(chmod(real.c_str(), 0444) == 0);
  CHECK(node.run({"/bin/chmod", "644", database}).code == 0);
  App app = node.open();
  app.sql(kInsert);
  CHECK(app.value(kCount) == "2");
  app.close();

  // A copy of a read-only file is made with its mode.
  CHECK(node.run({node.path("litefs"), "export", "-data", node.path("data"), "-name", "db", node.path("copy")}).code ==
        0);
  REQUIRE(chmod(node.path("copy").c_str(), 0444) == 0);
  const std::string copy = node.path("mount/copy.db");
  CHECK(node.run({"/bin/cp", node.path("copy"), copy}).code == 0);
  CHECK(App(node.spawn({node.path("app"), "sql", copy})).value(kCount) == "2");
  CHECK(node.end(SIGTERM).ok());
}

TEST_CASE("root in a user namespace mounts") {
  if (!has_fusermount()) return;
  UnprivilegedNode node;
  if (node.run({"/usr/bin/unshare", "-Urm", "/bin/true"}).code != 0) {
    MESSAGE("skipped: this machine gives its users no namespaces");
    return;
  }
  std::ofstream(node.path("litefs.yml"), std::ios::app)
      << "exec: sh -c 'echo \"PRAGMA journal_mode=WAL; CREATE TABLE t(v); SELECT 6 * 7\" | " << node.path("app")
      << " sql " << node.path("mount/db") << "'\n";
  const Outcome ran =
      node.run({"/usr/bin/unshare", "-Urm", node.path("litefs"), "mount", "-config", node.path("litefs.yml")});
  CAPTURE(ran.text);
  CHECK(ran.code == 0);
  CHECK(ran.says("passthrough=off"));
  CHECK(ran.says("row 42"));
  CHECK(ran.says("unmounted"));
  CHECK(std::filesystem::file_size(node.path("data/db/db")) > 0);
}

TEST_CASE("the log and doctor warn of a mount that is shared beyond the node's process namespace") {
  UnprivilegedNode node;  // for its private mounts and its configuration: root runs it
  node.configure("passthrough: off");
  for (const std::string propagation : {"shared", "private"}) {
    const auto in_container = [&](const std::vector<std::string>& words) {
      std::vector<std::string> all = {"/usr/bin/unshare", "-pfm",          "--kill-child",
                                      "--mount-proc",     "--propagation", propagation};
      all.insert(all.end(), words.begin(), words.end());
      return try_command(all, node.path("output"));
    };
    const std::string litefs = node.path("litefs"), config = node.path("litefs.yml");
    const bool is_shared = propagation == "shared";
    CHECK(in_container({litefs, "doctor", "-config", config}).says("reading old rows") == is_shared);
    const Outcome ran = in_container({litefs, "mount", "-config", config, "--", litefs, "doctor", "-config", config});
    CAPTURE(ran.text);
    CHECK(ran.says("the node has mounted without passthrough"));
    CHECK(ran.says("WARN if the node's container is killed") == is_shared);
    CHECK((ran.text.find("reading old rows") != ran.text.rfind("reading old rows")) == is_shared);  // and doctor
  }
}

TEST_CASE("where a user cannot mount, mount and doctor name the cause and suggest serve") {
  if (!has_fusermount()) return;
  UnprivilegedNode node;
  std::vector<std::string> prefix;
  std::string cause;
  SUBCASE("the device is root's") {
    node.set_device_mode(0600);
    cause = "/dev/fuse";
  }
  SUBCASE("fusermount3 is missing") {
    prefix = {"/usr/bin/env", "PATH=/nowhere"};
    cause = "fusermount3 is not installed";
  }
  SUBCASE("allow_other is not permitted") {
    if (("\n" + read_text_file("/etc/fuse.conf")).contains("\nuser_allow_other")) return;
    node.configure("allow-other: true");
    cause = "user_allow_other";
  }
  SUBCASE("passthrough is demanded") {
    node.configure("passthrough: on");
    cause = "fuse.passthrough is on";
  }
  for (const std::string command : {"mount", "doctor"}) {
    std::vector<std::string> words = prefix;
    words.insert(words.end(), {node.path("litefs"), command, "-config", node.path("litefs.yml")});
    const Outcome outcome = node.run(words);
    CAPTURE(outcome.text);
    CHECK(outcome.code != 0);
    CHECK(outcome.says(cause));
    CHECK(outcome.says("'litefs serve'"));
  }
  CHECK(mounts_below(node.path("mount")).empty());
}
