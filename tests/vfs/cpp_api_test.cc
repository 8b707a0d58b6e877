// litefs/node.hpp, as an application uses it: with the shared library, and without any header of ours but the public
// ones.
#include <doctest/doctest.h>
#include <sys/wait.h>

#include <atomic>
#include <fstream>
#include <future>
#include <limits>
#include <litefs/testing.hpp>
#include <sstream>

namespace {

using namespace std::chrono_literals;
using namespace litefs;  // NOLINT(*-using-namespace)

constexpr auto kLong = 10min;
constexpr const char* kSecret = "5d1c9a7e03b84f62c7e1d09a48f3b256e90a7c31d84b6f05a2c93e718d60f4bb";
constexpr const char* kCreate = "PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, x)";

template <class Look>
void until(const Look& look) {
  for (const auto end = std::chrono::steady_clock::now() + kLong; !look(); std::this_thread::sleep_for(5ms))
    if (std::chrono::steady_clock::now() > end) throw std::runtime_error("the condition has not come about");
}

template <class Work>
std::error_code code_of(const Work& work) {
  try {
    work();
  } catch (const Error& error) {
    return error.code();
  }
  return {};
}

template <class Item>
class Inbox {
 public:
  void put(const Item& item) {
    const std::lock_guard lock(mutex_);
    items_.push_back(item);
  }
  Item take() {
    until([this] {
      const std::lock_guard lock(mutex_);
      return !items_.empty();
    });
    const std::lock_guard lock(mutex_);
    Item item = items_.front();
    items_.pop_front();
    return item;
  }
  auto receiver() {
    return [this](const Item& item) { put(item); };
  }

 private:
  std::mutex mutex_;
  std::list<Item> items_;
};

// One node with a backup and feeds, whose commits wait for nothing.
struct Lone {
  explicit Lone(const std::function<void(Options&)>& adjust = nullptr)
      : cluster(1, [&](Options& options) {
          options.cluster = {};
          options.durability = Durability::async;
          options.log = nullptr;
          top = options.dir.parent_path();
          if (adjust) adjust(options);
        }) {
    app.connect().execute(kCreate);
  }
  Position add(const Value& x) const {
    app.connect().execute("INSERT INTO t(x) VALUES(?)", {x});
    return app.position();
  }

  std::filesystem::path top;
  testing::Cluster cluster;
  Node node = cluster.node(0);
  Database app = node.database("app.db");
};

std::string all_of(const Connection& db) {
  return db.execute("SELECT ifnull(group_concat(x), '') AS xs FROM t").at(0).get<std::string>("xs");
}

// A machine that stalls may move the role, or let a commit's wait run out. `sql` must bear repeating.
Position commit(const testing::Cluster& cluster, const std::string& sql) {
  for (;; std::this_thread::sleep_for(5ms)) {
    try {
      const Database app = cluster.primary(kLong).database("app.db");
      app.connect().execute(sql);
      return app.position();
    } catch (const Error& error) {
      REQUIRE_MESSAGE(error.code() != Errc::invalid, std::string(error.what()));
    }
  }
}

TEST_CASE("positions compare, print and parse") {
  const Position position{42, 0x83b05248774ce767};
  CHECK((std::ostringstream() << position).str() == "000000000000002a/83b05248774ce767");
  CHECK(Position::parse(to_string(position)) == position);
  CHECK(position < Position{43, 1});
  for (const char* text : {"", "2a", "2a/83", "000000000000002a-83b05248774ce767", "00000000000000-a/83b05248774ce767",
                           "000000000000002a/83b05248774ce76g", "000000000000002a/83b05248774ce767 "}) {
    CHECK(code_of([&] { Position::parse(text); }) == Errc::invalid);
  }
}

TEST_CASE("a wrong option is refused by its name") {
  const auto opens = [](const std::function<void(Options&)>& adjust) { const Lone lone(adjust); };
  CHECK_THROWS_WITH(opens([](Options& o) {
                      o.settings = {{"backup.retension", "1d"}};
                    }),
                    doctest::Contains("retension"));
  CHECK_THROWS_WITH(opens([](Options& o) { o.secret = "short"; }), doctest::Contains("secret"));
  CHECK_THROWS_WITH(opens([](Options& o) { o.cluster = Raft{.self = "db1"}; }), doctest::Contains("HOST:PORT"));
  CHECK(code_of([&] { opens([](Options& o) { o.name = std::string("a\0b", 3); }); }) == Errc::invalid);
}

TEST_CASE("values keep their types in rows, subscriptions and differences") {
  const Lone lone;
  const Position empty = lone.app.position();
  const std::vector<Value> values{nullptr,
                                  std::numeric_limits<std::int64_t>::min(),
                                  1.0,
                                  5e-324,
                                  -std::numeric_limits<double>::infinity(),
                                  "",
                                  std::string("a\0\"\n\xc3\xa4", 6),
                                  "\xff",
                                  "\uFFFD41",
                                  Blob{},
                                  Blob{std::byte{0}, std::byte{255}}};
  Inbox<Transaction> inbox;
  const Task task = lone.app.subscribe({.tables = {"t"}}, inbox.receiver(), kLong);
  lone.app.connect().execute("CREATE TABLE other AS SELECT 1");
  for (const Value& value : values) {
    const Position position = lone.add(value);
    const Transaction transaction = inbox.take();
    CHECK(transaction.position == position);
    CHECK(transaction.time > std::chrono::system_clock::now() - 24h);
    REQUIRE(transaction.changes.size() == 1);
    CHECK((transaction.changes[0].after.value()["x"] == value));
  }
  const std::vector<Row> rows = lone.app.connect().execute("SELECT * FROM t");
  const std::vector<Change> changes = lone.app.diff({.since = empty, .tables = {"t"}}, kLong);
  for (std::size_t i = 0; i < values.size(); ++i) {
    CHECK((rows.at(i)["x"] == values[i]));
    CHECK((changes.at(i).after.value()["x"] == values[i]));
  }
  CHECK(code_of([&] { rows[1].get<double>("x"); }) == Errc::invalid);
  CHECK(code_of([&] { rows[1]["y"]; }) == Errc::not_found);
}

TEST_CASE("a subscription resumes, begins with a snapshot, or says why it cannot") {
  const Lone lone([](Options& options) { options.feeds = {"app.db"}; });
  Inbox<Transaction> inbox;
  lone.add("a");
  Task task = lone.app.subscribe({.snapshot = true}, inbox.receiver(), kLong);
  const Transaction all = inbox.take();
  CHECK(all.is_snapshot);
  CHECK(all.changes.at(0).kind == Change::Kind::table_reset);
  task.cancel();
  lone.app.connect().execute("UPDATE t SET x = 'b'; ALTER TABLE t ADD y DEFAULT 7; DELETE FROM t; DROP TABLE t");
  task = lone.app.subscribe({.since = all.position}, inbox.receiver(), kLong);
  using Kind = Change::Kind;
  for (const Kind kind : {Kind::updated, Kind::columns_added, Kind::deleted, Kind::table_dropped})
    CHECK(inbox.take().changes.at(0).kind == kind);

  CHECK(code_of([&] { task = lone.app.subscribe({.since = Position()}, inbox.receiver()); }) == Errc::invalid);
  task = lone.app.subscribe({.tables = {"none"}, .since = all.position, .all_commits = true}, inbox.receiver(), kLong);
  for (std::uint64_t later = 1; later <= 4; ++later) CHECK(inbox.take().position.txid == all.position.txid + later);

  const Position other{all.position.txid, all.position.checksum ^ 1U};
  CHECK(code_of([&] { task = lone.app.subscribe({.since = other}, inbox.receiver(), kLong); }) == Errc::diverged);
  CHECK(code_of([&] { task = lone.node.database("b.db").subscribe({}, inbox.receiver(), kLong); }) == Errc::not_found);
  task = lone.app.subscribe(
      {}, [](const Transaction&) { throw std::range_error("mine"); }, kLong);
  lone.app.connect().execute(kCreate);
  until([&] { return task.failure() != nullptr; });
  CHECK_THROWS_AS(std::rethrow_exception(task.failure()), std::range_error);
}

TEST_CASE("a statement that fails leaves no transaction open") {
  const Lone lone;
  const Connection db = lone.app.connect();
  CHECK(code_of([&] { db.execute("BEGIN; INSERT INTO t VALUES(1, 'a'); INSERT INTO t VALUES(1, 'b')"); }) ==
        Errc::invalid);
  CHECK(sqlite3_get_autocommit(db) != 0);
  CHECK(code_of([&] { db.execute("INSERT INTO t(x) VALUES(?)", {1, 2}); }) == Errc::invalid);
  CHECK(code_of([&] { db.execute("INSERT INTO t(x) VALUES(?)"); }) == Errc::invalid);
  CHECK(code_of([&] { db.execute("INSERT INTO t(x) VALUES(?); /* a */ -- b", {1, 2}); }) == Errc::invalid);
  CHECK(all_of(db).empty());
  lone.node.database("a?b#%41.db").connect().execute(kCreate);
  CHECK(std::filesystem::exists(lone.top / "node0/db/a?b#%41.db"));
  CHECK(code_of([&] { lone.node.database(":memory:"); }) == Errc::invalid);
}

TEST_CASE("the past can be listed, read, undone and restored") {
  const Lone lone;
  const Position first = lone.add("a");
  lone.app.connect().execute("DELETE FROM t");
  const Position mistake = lone.app.position();
  lone.app.connect().execute("INSERT INTO t VALUES(9, 'b')");
  const std::vector<PastTransaction> history = lone.app.history({.since = first}, kLong);
  REQUIRE(history.size() == 2);
  CHECK(history[0].position == mistake);
  CHECK(history[0].tables.at(0).deleted == 1);
  CHECK(all_of(lone.app.connect_at(first)) == "a");
  CHECK(lone.app.undo({.last = mistake}, kLong).restored == 1);
  CHECK(all_of(lone.app.connect()) == "a,b");

  lone.app.connect().execute("UPDATE t SET x = 'wrong' WHERE id = 1");
  const Position overwritten = lone.app.position();
  lone.app.connect().execute("UPDATE t SET x = 'c' WHERE id = 1");
  CHECK(lone.app.undo({.last = overwritten, .is_trial = true}, kLong).conflicts.size() == 1);
  CHECK(code_of([&] { lone.app.undo({.last = overwritten}, kLong); }) == Errc::diverged);
  const Restored restored = lone.app.restore(first, kLong);
  CHECK(all_of(lone.app.connect()) == "a");
  lone.app.restore(restored.way_back, kLong);
  CHECK(all_of(lone.app.connect()) == "c,b");
  CHECK(code_of([&] { lone.app.restore(Position()); }) == Errc::invalid);
  lone.app.wait_for_backup(kLong);
  CHECK(lone.node.verify_backup(kLong).at(0).position == lone.app.position());
  CHECK(lone.node.backup_spans(kLong).back().last == lone.app.position());
  CHECK(lone.app.restore_to(lone.top / "first.db", first, kLong).position == first);
}

TEST_CASE("databases go out, come in, and come back") {
  const Lone lone;
  CHECK(lone.add("a") == lone.app.export_to(lone.top / "copy.db", kLong));
  lone.add("b");
  {
    const std::ifstream is_open(lone.top / "copy.db");
    CHECK(code_of([&] { lone.app.import_from(lone.top / "copy.db", kLong); }) == Errc::busy);
  }
  lone.app.import_from(lone.top / "copy.db", kLong);
  CHECK(all_of(lone.app.connect()) == "a");
  const KeptCopy kept = lone.node.kept_copies(kLong).at(0);
  lone.node.export_kept(kept.id, lone.top / "kept.db", kLong);
  lone.node.restore_kept(kept.id, kLong);
  lone.node.remove_kept(kept.id, kLong);
  CHECK(lone.app.remove());
  CHECK(!lone.app.remove());
  lone.app.undelete(kLong);
  CHECK(all_of(lone.app.connect()) == "a,b");
  CHECK(lone.node.verify(kLong).at(0).position == lone.node.databases().at(0).position);
  CHECK(lone.node.status(kLong).role == Role::primary);
  CHECK(!lone.node.metrics(kLong).empty());
  CHECK(lone.node.metrics_text(kLong).contains("litefs_"));
}

TEST_CASE("a wait ends at its position, its deadline or its token") {
  const Lone lone;
  const Position next{lone.app.position().txid + 1};
  std::stop_source stop;
  Inbox<std::error_code> reached;
  Inbox<std::error_code> others;
  const Task patient = lone.app.async_wait_for(next, reached.receiver(), kLong);
  Task task = lone.app.async_wait_for(next, others.receiver(), 1ms);
  CHECK(others.take() == Errc::timed_out);
  CHECK(code_of([&] { lone.app.wait_for(next, 0s); }) == Errc::timed_out);
  task = lone.app.async_wait_for(next, others.receiver(), {kLong, stop.get_token()});
  auto blocked = std::async([&] { return code_of([&] { lone.app.wait_for(next, {kLong, stop.get_token()}); }); });
  stop.request_stop();
  CHECK(others.take() == Errc::cancelled);
  CHECK(blocked.get() == Errc::cancelled);
  lone.add("a");
  CHECK(!reached.take());
  task = lone.app.async_wait_for({next.txid, lone.app.position().checksum ^ 1U}, others.receiver(), 24h);
  CHECK(others.take() == Errc::diverged);
  task = lone.node.async_wait_until_ready(others.receiver(), kLong);
  CHECK(!others.take());
}

TEST_CASE("a connection keeps its node open, and so may a callback") {
  const Lone lone;
  const std::filesystem::path dir = lone.top / "other";
  const auto open = [&] { return Node({.dir = dir, .log = nullptr}); };
  std::optional<Connection> db = open().database("app.db").connect();
  db->execute(kCreate);
  CHECK(code_of(open) == Errc::busy);
  db.reset();

  // The callback destroys the node's last owner.
  std::promise<void> is_assigned;
  Task task;
  task = open().async_wait_until_ready(
      [&, assigned = is_assigned.get_future().share()](std::error_code) {
        assigned.wait();
        task = {};
      },
      kLong);
  is_assigned.set_value();
  until([&] { return !code_of(open); });
}

TEST_CASE("what a callback has captured is gone after a cancel or a close") {
  const Lone lone;
  const auto holding = [&] { return [db = lone.app.connect()](auto&&...) {}; };
  const auto captured = std::make_shared<int>();
  Task cancelled = lone.app.async_wait_for(
      {1U << 30U}, [captured](auto) {}, kLong);
  cancelled.cancel();
  CHECK(captured.use_count() == 1);
  const Task wait = lone.app.async_wait_for({1U << 30U}, holding(), kLong);
  const Task roles = lone.node.on_role(holding());
  CHECK(code_of([&] { lone.node.close(); }) != Errc::busy);
}

TEST_CASE("a callback that has cancelled its own task is still waited for") {
  const Lone lone;
  std::promise<void> is_assigned;
  const std::future<void> assigned = is_assigned.get_future();
  std::atomic<int> stage{0};
  Task task = lone.node.on_role([&](const auto&...) {
    assigned.wait();
    task.cancel();
    stage = 1;
    std::this_thread::sleep_for(20ms);
    stage = 2;
  });
  is_assigned.set_value();
  until([&] { return stage != 0; });
  task.cancel();
  CHECK(stage == 2);
}

TEST_CASE("tasks take no signals, and a child of fork() may destroy them") {
  const Lone lone;
  Inbox<int> is_blocked;
  const auto tell = [&](const auto&...) {
    sigset_t mask;
    pthread_sigmask(SIG_BLOCK, nullptr, &mask);
    is_blocked.put(sigismember(&mask, SIGTERM));
  };
  Task roles = lone.node.on_role(tell);
  Task wait = lone.node.async_wait_until_ready(tell, kLong);
  CHECK(is_blocked.take() + is_blocked.take() == 2);
  std::optional<Connection> db = lone.app.connect();
  const pid_t child = fork();
  if (child == 0) {
    roles.cancel();
    wait.cancel();
    db.reset();
    _exit(0);
  }
  int status = -1;
  CHECK(waitpid(child, &status, 0) == child);
  CHECK(status == 0);
}

TEST_CASE("a replica of another cluster has not caught up") {
  const Lone lone([](Options& options) { options.listen = "127.0.0.1:0", options.secret = kSecret; });
  Options options{.dir = lone.top / "other", .secret = kSecret, .log = nullptr};
  Node(options).database("app.db").connect().execute(std::string(kCreate) + "; INSERT INTO t(x) VALUES('old')");
  options.cluster = ReplicaOf{lone.node.address()};
  const Database stranger = Node(options).database("app.db");
  until([&] {
    try {
      stranger.catch_up(1s);
    } catch (const Error& error) {
      return std::string_view(error.what()).contains("not in the cluster");
    }
    throw std::logic_error("it has caught up");
  });
}

TEST_CASE("a node opens no port unasked") {
  const Lone lone([](Options& options) { options.config_text = "data: {retention: 1h}"; });
  CHECK(lone.node.address().empty());
  CHECK(!Lone([](Options& options) { options.config_text = "http: {addr: '127.0.0.1:0'}"; }).node.address().empty());
}

TEST_CASE("a close fails if the replica has left without the last commit, and only then") {
  for (const std::string_view alone : {"rests", "adds", "removes"}) {
    const Lone lone([](Options& options) { options.listen = "127.0.0.1:0", options.secret = kSecret; });
    const Node replica(
        {.dir = lone.top / "replica", .secret = kSecret, .cluster = ReplicaOf{lone.node.address()}, .log = nullptr});
    replica.database("app.db").wait_for_table("t", kLong);
    lone.app.connect().execute("PRAGMA litefs_durability='replicas=1,timeout=10m'; INSERT INTO t(x) VALUES('a')");
    CHECK_THROWS_WITH(lone.node.hand_off(), doctest::Contains("has no port"));
    replica.close();
    until([&] { return lone.app.connect().execute("SELECT * FROM litefs_replicas").empty(); });
    if (alone == "adds") lone.add("b");
    if (alone == "removes") lone.app.remove();
    CHECK(code_of([&] { lone.node.close(); }) == (alone == "rests" ? std::error_code() : Errc::unavailable));
  }
}

TEST_CASE("a commit that a handoff overtakes still waits for its level") {
  const testing::Cluster cluster(3, [](Options& options) {
    std::get<Raft>(options.cluster).election_timeout = 10s;
    options.durability = Durability::backup;
    options.settings = {{"backup.stop-timeout", "100ms"}, {"durability.timeout", "1s"}};
    options.log = nullptr;
  });
  commit(cluster, kCreate);
  const Node primary = cluster.primary(kLong);
  const Connection db = primary.database("app.db").connect();
  const std::filesystem::path top = std::filesystem::path(sqlite3_db_filename(db, "main")).parent_path() / "../..";
  std::filesystem::rename(top / "backup", top / "away");
  std::filesystem::create_symlink("/dev/null", top / "backup");
  db.execute("BEGIN IMMEDIATE; INSERT INTO t(x) VALUES('a')");
  const auto handoff = std::async([&] { return code_of([&] { primary.hand_off(); }); });
  until([&] {
    return handoff.wait_for(0s) == std::future_status::ready ||
           !primary.status(kLong).json.contains("\"takes_writes\":true");
  });
  CHECK(code_of([&] { db.execute("COMMIT"); }));
}

TEST_CASE("a close says what keeps it from succeeding") {
  const Lone lone([](Options& options) { options.settings = {{"backup.stop-timeout", "100ms"}}; });
  {
    const Connection db = lone.app.connect();
    const Task ended = lone.node.on_role([](const auto&...) {});
    CHECK(code_of([&] { lone.node.close(); }) == Errc::busy);
    CHECK(ended.failure() != nullptr);
  }
  Inbox<std::error_code> inside;
  const Task closer = lone.node.on_role([&](const auto&...) { inside.put(code_of([&] { lone.node.close(); })); });
  CHECK(inside.take() == Errc::busy);

  Inbox<Problem> problems;
  const Task alarms = lone.node.on_problem(problems.receiver());
  lone.app.wait_for_backup(kLong);
  std::filesystem::rename(lone.top / "backup", lone.top / "away");
  std::filesystem::create_symlink("/dev/null", lone.top / "backup");
  lone.add("a");
  until([&] { return problems.take().kind == "store"; });
  CHECK(!lone.node.problems(kLong).empty());
  CHECK(code_of([&] { lone.node.close(); }) == Errc::unavailable);
  CHECK(code_of([&] { lone.app.connect(); }) == Errc::cancelled);
  lone.node.close();
}

TEST_CASE("callbacks and calls may race a close") {
  for (int round = 0; round < 3; ++round) {
    const Lone lone;
    std::atomic<int> calls{0};
    std::atomic<bool> is_closed{false};
    const auto use = [&](auto&&...) {
      CHECK(!is_closed);
      ++calls;
      lone.app.position();
    };
    const Task writer = lone.node.while_primary([&](const std::stop_token& stop) {
      while (!stop.stop_requested()) lone.add("a");
    });
    const Task rows = lone.app.subscribe({}, use, kLong);
    const Task roles = lone.node.on_role(use);
    const Task stuck = lone.node.on_role([&](const auto&...) { lone.app.wait_for({1U << 30U}, kLong); });
    auto waits = std::async([&] {
      return code_of([&] {
        for (;;) const Task wait = lone.app.async_wait_for(lone.app.position(), use, kLong);
      });
    });
    auto blocked = std::async([&] { return code_of([&] { lone.app.wait_for({1U << 30U}, kLong); }); });
    until([&] { return calls > 5 * round; });
    CHECK(code_of([&] { lone.node.close(); }) != Errc::busy);
    is_closed = true;
    CHECK(waits.get() == Errc::cancelled);
    CHECK(blocked.get() == Errc::cancelled);
  }
}

TEST_CASE("a cluster in one process fails over, and work and subscriptions follow") {
  testing::Cluster cluster(3, [](Options& options) { std::get<Raft>(options.cluster).election_timeout = 10s; });
  commit(cluster, kCreate);
  const std::size_t follower = cluster.index_of(Role::replica, kLong);
  const Node replica = cluster.node(follower);
  const Database copy = replica.database("app.db");
  copy.wait_for_table("T", kLong);
  CHECK_THROWS_WITH(copy.connect().execute("INSERT INTO t VALUES(1, 'no')"), doctest::Contains("primary"));
  CHECK(replica.members(kLong).size() == 3);

  Inbox<Transaction> inbox;
  std::atomic<int> leaders{0};
  std::vector<Task> tasks;
  tasks.push_back(copy.subscribe({}, inbox.receiver(), kLong));
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    tasks.push_back(cluster.node(i).while_primary([&](const std::stop_token& stop) {
      ++leaders;
      until([&] { return stop.stop_requested(); });
      --leaders;
    }));
  }
  const Position first = commit(cluster, "INSERT OR IGNORE INTO t VALUES(1, 'a')");
  CHECK(copy.catch_up(kLong) >= first);
  CHECK(all_of(copy.connect()) == "a");
  CHECK(code_of([&] { replica.database("none.db").catch_up(kLong); }) == Errc::not_found);

  // A stall may have made the subscriber's node the primary.
  std::size_t former = 0;
  until([&] {
    former = cluster.index_of(Role::primary, kLong);
    if (former == follower) CHECK(code_of([&] { replica.hand_off(); }) != Errc::invalid);
    return former != follower;
  });
  cluster.stop(former);
  commit(cluster, "INSERT OR IGNORE INTO t VALUES(2, 'b')");
  for (const char* x : {"a", "b"}) CHECK(inbox.take().changes.at(0).after.value().get<std::string>("x") == x);
  const Node returned = cluster.start(former);
  Inbox<std::error_code> caught_up;
  tasks.push_back(returned.database("app.db").async_catch_up(caught_up.receiver(), kLong));
  CHECK(!caught_up.take());
  CHECK(all_of(returned.database("app.db").connect()) == "a,b");
  until([&] { return leaders == 1 || returned.role() == Role::primary; });
  until([&] { return !code_of([&] { returned.promote(); }); });
  until([&] { return leaders == 0 || returned.role() != Role::primary; });  // it has no such task
  CHECK(cluster.fail_over(kLong).database("app.db").catch_up(kLong) > first);
}

}  // namespace
