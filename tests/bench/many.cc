// Many databases in one node: what one more costs, and what one of them costs when there are others.
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <sstream>

#include "bench/bench.h"
#include "bench/proc.h"
#include "system/support/sql.h"

namespace litefs::bench {

namespace {

constexpr test::Millis kConvergence{600000};
constexpr int kBatch = 50;              // databases in a slice
constexpr unsigned kQuietSeconds = 12;  // for each node: after twice that a replica has made its last checkpoints

std::string name_of(int64_t i) { return "many-" + std::to_string(i) + ".db"; }
const char* mode_of(int64_t i) { return i % 2 == 0 ? "WAL" : "DELETE"; }

// Short lives of connections, on databases that others do not use meanwhile.
void create(const std::string& path, int64_t i) {
  test::Sql db(path);
  db.exec(std::string("PRAGMA journal_mode=") + mode_of(i) + "; CREATE TABLE t(v); INSERT INTO t VALUES(1)");
}
void write(const std::string& path, int64_t) { test::Sql(path).exec("INSERT INTO t VALUES(2)"); }
void read(const std::string& path, int64_t) { test::Sql(path).integer("SELECT count(*) FROM t"); }

// What a node takes while its databases rest.
void print_rest(const Options& options, test::Cluster& cluster, double databases) {
  for (size_t i = 0; i < cluster.size(); i++) {
    const pid_t node = cluster.node(i).process()->pid();
    const std::vector<pid_t> processes = process_tree(node);
    const std::string who = i == 0 ? "primary" : "replica";
    const int64_t descriptors = descriptors_of(node);
    const Memory memory = memory_of(processes);
    if (!options.quick) sleep(kQuietSeconds);
    const int64_t before = cpu_ns(processes), start = now_ns();
    sleep(options.quick ? 2 : 10);
    const double share = static_cast<double>(cpu_ns(processes) - before) / static_cast<double>(now_ns() - start);
    Record("many_rest")
        .text("node", who)
        .number("databases", databases)
        .number("resident_bytes", static_cast<double>(memory.resident_bytes))
        .number("descriptors", static_cast<double>(descriptors))
        .number("cpu_share", share)
        .print("many_rest        " + who + " " + short_number(static_cast<double>(memory.resident_bytes) / 1e6) +
               " MB, " + std::to_string(descriptors) + " descriptors, " + short_number(share * 100) + " % of a core");
  }
}

// From behind a SIGKILL until the node has its role. Not by its status, which takes long to parse with so many.
void print_start(test::Cluster& cluster, size_t index, double databases, const std::string& turn) {
  const std::string who = index == 0 ? "primary" : "replica";
  cluster.kill9(index);
  const int64_t start = now_ns();
  cluster.launch(index);
  for (std::string role; role != who && cluster.node(index).process()->running(); usleep(5000)) {
    std::ifstream(cluster.node(index).mount() + "/.role") >> role;
  }
  const double took = static_cast<double>(now_ns() - start);
  cluster.wait_until_up(index);
  if (cluster.size() > 1) cluster.wait_for_equal_status(kConvergence);
  Record("many_start")
      .text("unit", "ns")
      .text("node", who)
      .text("turn", turn)
      .number("databases", databases)
      .number("time", took)
      .print("many_start       " + who + ", " + turn + " " + short_number(took / 1e9) + " s");
}

}  // namespace

std::vector<std::string> many_names() { return {"many"}; }

// "create|write|read FIRST STEP COUNT" → "COUNT SECONDS"
int run_lives(const std::string& directory) {
  std::string line;
  while (std::getline(std::cin, line)) {
    std::istringstream in(line);
    std::string what;
    int64_t first = 0, step = 1, count = 0;
    in >> what >> first >> step >> count;
    const int64_t start = now_ns();
    for (int64_t n = 0; n < count; ++n) {
      const int64_t i = first + n * step;
      (what == "create" ? create : what == "write" ? write : read)(directory + "/" + name_of(i), i);
    }
    std::cout << count << " " << static_cast<double>(now_ns() - start) / 1e9 << std::endl;
  }
  return 0;
}

void run_many(const Options& options) {
  test::Cluster cluster(options.cluster(options.replica == "no" ? 1 : 2));
  cluster.start_primary();
  if (cluster.size() > 1) cluster.start_replica(1);
  const std::string native = cluster.scratch("native");
  std::filesystem::create_directories(native);
  Worker on_native("lives", native), on_mount("lives", cluster.node(0).mount());
  // Times of one life, ns, in slices that alternate.
  auto measure = [&](const std::string& bench, const std::string& what, int64_t databases, int64_t slices,
                     const std::function<std::string(int64_t)>& which) {
    std::vector<double> times[2];
    for (int64_t slice = 0; slice < slices; ++slice) {
      for (int target : {0, 1}) {
        Worker& worker = target == 0 ? on_native : on_mount;
        worker.command(what + " " + which(slice) + " " + std::to_string(kBatch));
        times[target].push_back(1e9 / worker.slice_answer().rate());
      }
    }
    const double plain = median(times[0]), ours = median(times[1]);
    Record(bench)
        .text("unit", "ns")
        .text("what", what)
        .number("replica", cluster.size() > 1)
        .number("databases", static_cast<double>(databases))
        .number("native", plain)
        .number("mount", ours)
        .number("ratio", plain / ours)
        .print(bench + "  " + what + " with " + std::to_string(databases) + " databases: " + short_number(ours / 1e6) +
               " ms, native " + short_number(plain / 1e6) + " ms");
  };
  const int64_t total = options.databases;
  auto next = [](int64_t begin) {
    return [begin](int64_t slice) { return std::to_string(begin + slice * kBatch) + " 1"; };
  };
  // One database, again and again; then all over those that there are.
  auto same = [](int64_t) { return std::string("0 0"); };
  auto spread = [total](int64_t slice) {
    return std::to_string(slice) + " " + std::to_string(std::max<int64_t>(1, total / kBatch));
  };
  measure("many_create", "create", 0, 1, next(0));
  for (const char* what : {"write", "read"}) measure("many_life", what, kBatch, options.rounds, same);
  measure("many_create", "create", total, total / kBatch - 1, next(kBatch));
  for (const char* what : {"write", "read"}) {
    measure("many_life", what, total, options.rounds, same);
    measure("many_turn", what, total, options.rounds, spread);
  }
  if (cluster.size() > 1) cluster.wait_for_equal_status(kConvergence);
  print_rest(options, cluster, static_cast<double>(total));
  // The kernel may have dropped files that have rested for minutes. The second start finds them in memory.
  for (size_t i = 0; i < cluster.size(); ++i) {
    for (const char* turn : {"first", "second"}) print_start(cluster, i, static_cast<double>(total), turn);
  }
}

}  // namespace litefs::bench
