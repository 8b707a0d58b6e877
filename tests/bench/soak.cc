// What nodes hold does not grow with time: a primary and a replica under a mixed load, looked at each minute.
#include <filesystem>

#include "bench/bench.h"
#include "bench/proc.h"

namespace litefs::bench {

namespace {

constexpr test::Millis kSoakSettle{600000};
constexpr int64_t kMinuteNs = 60'000'000'000;
// More than stay open, so that they rest and wake all the time.
constexpr int64_t kTenants = 400;
constexpr int64_t kTenantsInTurn = 20;

struct Load {
  const char* worker;
  const char* database;
  size_t node;
};
constexpr Load kLoads[] = {
    {"one_row_normal", "small", 0}, {"rows_1000", "small", 0},           {"update_200", "medium", 0},
    {"point_read", "medium", 1},    {"one_row_full", "small_delete", 0}, {"connect_insert", "small_delete", 0},
    {"connect_read", "small", 1},
};

// Of a directory whose files come and go.
double bytes_below(const std::string& directory) {
  double bytes = 0;
  std::error_code gone;
  for (std::filesystem::recursive_directory_iterator file(directory, gone), end; file != end; file.increment(gone)) {
    const uintmax_t size = file->file_size(gone);
    if (!gone) bytes += static_cast<double>(size);
  }
  return bytes;
}

// Each kind of load in turn. A database is loaded and deleted, too.
void run_minute(const Options& options, test::Cluster& cluster) {
  const int64_t until_ns = now_ns() + (options.quick ? kMinuteNs / 20 : kMinuteNs);
  const std::string loaded = cluster.node(0).path("loaded");
  run_builder("load", loaded, options.big_bytes() / 10, "wal");
  test::run_command({"/bin/rm", loaded});
  Worker tenants("lives", cluster.node(0).mount());
  std::vector<Worker> workers;
  for (const Load& load : kLoads) workers.emplace_back(load.worker, cluster.node(load.node).path(load.database));
  for (int64_t first = 0; now_ns() < until_ns; first = (first + kTenantsInTurn) % kTenants) {
    for (Worker& worker : workers) {
      worker.command("run " + std::to_string(options.slice_ms));
      worker.slice_answer();
    }
    tenants.command("write " + std::to_string(first) + " 1 " + std::to_string(kTenantsInTurn));
    tenants.slice_answer();
  }
}

void print_held(test::Node& node, int minute) {
  const std::string who = node.index() == 0 ? "primary" : "replica";
  const Memory memory = memory_of({node.process()->pid()});
  const auto resident = static_cast<double>(memory.resident_bytes);
  const auto anonymous = static_cast<double>(memory.anonymous_bytes);
  const int64_t descriptors = descriptors_of(node.process()->pid());
  const double own = bytes_below(node.data() + "/meta"), databases = bytes_below(node.data() + "/db");
  Record("soak")
      .text("node", who)
      .number("minute", minute)
      .number("resident_bytes", resident)
      .number("anonymous_bytes", anonymous)
      .number("descriptors", static_cast<double>(descriptors))
      .number("own_files_bytes", own)
      .number("databases_bytes", databases)
      .print("soak  minute " + std::to_string(minute) + "  " + who + " " + short_number(resident / 1e6) + " MB (" +
             short_number(anonymous / 1e6) + " anonymous), " + std::to_string(descriptors) + " descriptors, " +
             short_number(own / 1e6) + " MB of own files beside " + short_number(databases / 1e6));
}

}  // namespace

std::vector<std::string> soak_names() { return {"soak"}; }

void run_soak(const Options& options) {
  test::Cluster cluster(options.cluster(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const std::string databases[] = {"small", "medium", "small_delete"};
  for (const std::string& name : databases) run_builder("build_" + name, cluster.node(0).path(name));
  {
    Worker tenants("lives", cluster.node(0).mount());
    tenants.command("create 0 1 " + std::to_string(kTenants));
    tenants.slice_answer();
  }
  cluster.wait_for_equal_status(kSoakSettle);
  for (int minute = 1; minute <= options.soak_minutes; ++minute) {
    run_minute(options, cluster);
    for (size_t i = 0; i < cluster.size(); ++i) print_held(cluster.node(i), minute);
  }
  for (const std::string& name : databases) cluster.check_same(name, kSoakSettle);
}

}  // namespace litefs::bench
