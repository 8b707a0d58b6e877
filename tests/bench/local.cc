// Slices of a few hundred milliseconds, one target after another, many rounds: what the machine
// does meanwhile hits all targets alike, and each figure is a ratio to native SQLite in the same
// run.
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <limits>
#include <map>
#include <numeric>
#include <stdexcept>

#include "bench/bench.h"
#include "bench/proc.h"
#include "system/support/janitor.h"

namespace litefs::bench {

namespace {

constexpr test::Millis kSettle{60000};

struct LocalBench {
  const char* name;
  const char* worker;    // its kind
  const char* database;  // small, medium, big, small_delete or big_delete
  int processes;
  // While the WAL holds no frame SQLite may ask for the database file's size in each read transaction. On a mount each
  // such question after a passed-through read is a request (docs/internals/fuse.md section 1).
  bool empty_wal;
};

constexpr LocalBench kBenches[] = {
    {"point_read", "point_read", "small", 1, false},
    {"point_read_empty_wal", "point_read", "small", 1, true},
    {"one_row_normal", "one_row_normal", "small", 1, false},
    {"one_row_full", "one_row_full", "small", 1, false},
    {"insert_row", "insert_row", "small", 1, false},
    {"rows_1000", "rows_1000", "small", 1, false},
    {"update_200", "update_200", "big", 1, false},
    // Here checkpoints overwrite what is updated next: the previous images of what is not captured yet.
    {"update_200_medium", "update_200", "medium", 1, false},
    {"writers_4", "one_row_normal", "small", 4, false},
    {"mix_90_10", "mix_90_10", "small", 1, false},
    // In a rollback mode there is no WAL to hold frames.
    {"point_read_delete", "point_read", "small_delete", 1, true},
    {"one_row_delete_full", "one_row_full", "small_delete", 1, true},
    {"update_200_delete", "update_200_full", "big_delete", 1, true},
    // Connections that come and go.
    {"connect_insert", "connect_insert", "small", 1, true},
    {"connect_read", "connect_read", "small", 1, true},
    {"connect_insert_delete", "connect_insert", "small_delete", 1, true},
    {"connect_read_delete", "connect_read", "small_delete", 1, true},
    // In a process that has 5,000 other files open.
    {"connect_read_server", "connect_read_server", "small", 1, true},
    {"connect_insert_delete_server", "connect_insert_server", "small_delete", 1, true},
};

struct Target {
  std::string name;
  std::string directory;
  pid_t server = 0;  // the process behind the mount
};

// Of all rounds together.
struct CpuTime {
  double operations = 0;
  double application_ns = 0;
  double server_ns = 0;
};

// Round by round.
std::vector<double> ratios(const std::vector<double>& rates, const std::vector<double>& to) {
  std::vector<double> paired;
  for (size_t i = 0; i < rates.size(); i++) paired.push_back(rates[i] / to[i]);
  return paired;
}

// The bare pass-through: its process and its directories.
class Passthrough {
 public:
  Passthrough(const std::string& program, const std::string& directory) {
    for (const char* name : {"/backing", "/mount"}) std::filesystem::create_directories(directory + name);
    test::SpawnOptions options;
    options.argv = {program, directory + "/backing", directory + "/mount"};
    process_ = test::Process::spawn(options);
    std::optional<std::string> line = process_->read_line(test::Millis(10000));
    if (!line || *line != "ready") throw std::runtime_error("the pass-through does not start");
  }
  pid_t pid() const { return process_->pid(); }
  ~Passthrough() {
    process_->signal(SIGTERM);
    process_->wait(test::Millis(5000));
  }

 private:
  std::unique_ptr<test::Process> process_;
};

class LocalRun {
 public:
  LocalRun(const Options& options, bool with_replica)
      : options_(options), with_replica_(with_replica), cluster_(options.cluster(with_replica ? 2 : 1)) {
    targets_.push_back({"native", cluster_.scratch("native")});
    std::filesystem::create_directories(targets_[0].directory);
    if (!options.passthrough.empty()) {
      std::string directory = cluster_.directory() + "/passthrough";
      passthrough_ = std::make_unique<Passthrough>(options.passthrough, directory);
      targets_.push_back({"passthrough", directory + "/mount", passthrough_->pid()});
    }
    if (!options.baseline.empty()) {
      test::ClusterOptions baseline = options.cluster(with_replica ? 2 : 1);
      baseline.litefs = options.baseline;
      add_target("baseline", baseline_.emplace(baseline));
    }
    if (!options.litefs.empty()) add_target("mount", cluster_);
  }

  void run(const LocalBench& bench) {
    build(bench.database);
    // Opened now, so that the mount passes the files of a database in WAL through.
    std::vector<std::vector<Worker>> workers;
    std::vector<Worker> idle;  // each has committed something, so that the WAL is there and holds frames
    for (const Target& target : targets_) {
      if (!bench.empty_wal) {
        idle.emplace_back("update", target.directory + "/" + bench.database);
        idle.back().command("update 1 0");
        idle.back().times_answer();
      }
      workers.emplace_back();
      for (int i = 0; i < bench.processes; i++) {
        workers.back().emplace_back(bench.worker, target.directory + "/" + bench.database);
      }
    }
    std::map<std::string, std::vector<double>> rates;
    std::map<std::string, CpuTime> cpu;
    std::vector<size_t> order(targets_.size());
    std::iota(order.begin(), order.end(), 0);
    for (int round = -1; round < options_.rounds; round++) {
      // Each round has another order, so that no target always follows the same, whose writes the disk still has to do.
      std::next_permutation(order.begin(), order.end());
      for (size_t t : order) {
        double rate = slice(targets_[t], workers[t], cpu[targets_[t].name]);
        settle();
        // The first round warms caches.
        if (round >= 0) rates[targets_[t].name].push_back(rate);
      }
    }
    report(bench.name, rates, cpu);
  }

  // The disk's own noise, by the same rounds.
  void run_fsync() {
    Worker worker("fsync", targets_[0].directory + "/disk");
    std::vector<double> rates;
    for (int round = 0; round < options_.rounds; round++) {
      worker.command("run " + std::to_string(options_.slice_ms));
      rates.push_back(worker.slice_answer().rate());
    }
    Record("fsync")
        .number("replica", with_replica_)
        .text("target", "native")
        .text("unit", "1/s")
        .number("median", median(rates))
        .number("min", percentile(rates, 0))
        .number("max", percentile(rates, 1))
        .numbers("rounds", rates)
        .print("fsync                native       " + short_number(median(rates)) + "/s, from " +
               short_number(percentile(rates, 0)) + " to " + short_number(percentile(rates, 1)));
  }

 private:
  void add_target(const std::string& name, test::Cluster& cluster) {
    cluster.start_primary();
    if (with_replica_) cluster.start_replica(1);
    targets_.push_back({name, cluster.node(0).mount(), cluster.node(0).process()->pid()});
  }

  void build(const std::string& database) {
    for (const Target& target : targets_) {
      std::string path = target.directory + "/" + database;
      if (!built_[path]) {
        run_builder("build_" + database, path, options_.big_bytes());
        // The native file is in the kernel's cache now. A mount's is not, where it was passed through for its maker.
        std::ifstream(path, std::ios::binary).ignore(std::numeric_limits<std::streamsize>::max());
        built_[path] = true;
      }
    }
    settle();
  }

  // A replica that still applies would take CPU from the next target's slice.
  void settle() {
    if (!with_replica_) return;
    cluster_.wait_for_equal(kSettle);
    if (baseline_) baseline_->wait_for_equal(kSettle);
  }

  double slice(const Target& target, std::vector<Worker>& workers, CpuTime& cpu) {
    std::vector<pid_t> applications, servers;
    for (Worker& worker : workers) applications.push_back(worker.process().pid());
    if (target.server != 0) servers.push_back(target.server);
    const int64_t application_ns = cpu_ns(applications), server_ns = cpu_ns(servers);
    for (Worker& worker : workers) worker.command("run " + std::to_string(options_.slice_ms));
    double rate = 0;
    for (Worker& worker : workers) {
      const Slice done = worker.slice_answer();
      rate += done.rate();
      cpu.operations += done.operations;
    }
    cpu.application_ns += static_cast<double>(cpu_ns(applications) - application_ns);
    cpu.server_ns += static_cast<double>(cpu_ns(servers) - server_ns);
    return rate;
  }

  void report(const std::string& name, const std::map<std::string, std::vector<double>>& rates,
              const std::map<std::string, CpuTime>& cpu) {
    const std::vector<double>& native = rates.at("native");
    for (const Target& target : targets_) {
      const std::vector<double>& own = rates.at(target.name);
      const std::vector<double> paired = ratios(own, native);
      double ratio = median(own) / median(native);
      const CpuTime& time = cpu.at(target.name);
      const double application_ns = time.application_ns / time.operations, server_ns = time.server_ns / time.operations;
      char summary[200];
      snprintf(summary, sizeof summary,
               "%-20s %-12s %10s/s  ratio %.2f  (paired %.2f, %.2f to %.2f)  CPU %.0f + %.0f us%s", name.c_str(),
               target.name.c_str(), short_number(median(own)).c_str(), ratio, median(paired), percentile(paired, 0),
               percentile(paired, 1), application_ns / 1e3, server_ns / 1e3, with_replica_ ? "  with a replica" : "");
      Record(name)
          .number("replica", with_replica_)
          .text("target", target.name)
          .text("unit", "1/s")
          .number("median", median(own))
          .number("ratio", ratio)
          .number("ratio_paired", median(paired))
          .number("application_cpu_ns", application_ns)
          .number("server_cpu_ns", server_ns)
          .numbers("rounds", own)
          .print(summary);
    }
    if (baseline_ && rates.contains("mount")) report_change(name, ratios(rates.at("mount"), rates.at("baseline")));
  }

  void report_change(const std::string& name, const std::vector<double>& paired) {
    char summary[160];
    snprintf(summary, sizeof summary, "%-20s mount to baseline %.2f  (half of the rounds: %.2f to %.2f)", name.c_str(),
             median(paired), percentile(paired, 0.25), percentile(paired, 0.75));
    Record(name)
        .number("replica", with_replica_)
        .text("target", "mount_to_baseline")
        .number("ratio_paired", median(paired))
        .numbers("rounds", paired)
        .print(summary);
  }

  Options options_;
  bool with_replica_;
  test::Cluster cluster_;
  std::optional<test::Cluster> baseline_;
  std::unique_ptr<Passthrough> passthrough_;
  std::vector<Target> targets_;
  std::map<std::string, bool> built_;  // by path
};

}  // namespace

std::vector<std::string> local_names() {
  std::vector<std::string> names = {"fsync"};
  for (const LocalBench& bench : kBenches) names.push_back(bench.name);
  return names;
}

void run_local(const Options& options, bool with_replica) {
  LocalRun run(options, with_replica);
  if (options.wants("fsync")) run.run_fsync();
  for (const LocalBench& bench : kBenches) {
    if (options.wants(bench.name)) run.run(bench);
  }
}

}  // namespace litefs::bench
