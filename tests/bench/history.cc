// What an operation costs follows what it changes, not what once was: the same operations on a database without and on
// one with a large history, each as a ratio to native SQLite with the same history. And what makes such a history: a
// bulk load.
#include <unistd.h>

#include <filesystem>
#include <iterator>

#include "bench/bench.h"

namespace litefs::bench {

namespace {

constexpr test::Millis kSettle{120000};
constexpr const char* kJournalModes[] = {"wal", "delete", "truncate", "persist"};
constexpr const char* kLoadModes[] = {"wal", "delete"};
constexpr const char* kOperations[] = {"point_read", "one_row_normal", "position", "connect"};

// The first is one transaction of a program; the others are what the sqlite3 shell offers.
constexpr const char* kLoadWays[] = {"", "dump", "csv", "restore"};

std::string load_name(const std::string& way, const std::string& journal_mode) {
  return "load_" + (way.empty() ? "" : way + "_") + journal_mode;
}

class Pair {
 public:
  Pair(const Options& options, bool with_replica)
      : options_(options), with_replica_(with_replica), cluster_(options.cluster(with_replica ? 2 : 1)) {
    directories_ = {cluster_.scratch("native"), cluster_.node(0).mount()};
    std::filesystem::create_directories(directories_[0]);
    cluster_.start_primary();
    if (with_replica) cluster_.start_replica(1);
  }

  void history(const std::string& journal_mode) {
    const std::string kind = journal_mode == "wal" ? "build_small" : "build_small_delete";
    std::vector<std::string> paths;  // without a history and with one; of each, native and on the mount
    for (const bool has_history : {false, true}) {
      for (const std::string& directory : directories_) {
        const std::string& path = paths.emplace_back(directory + (has_history ? "/old_" : "/new_") + journal_mode);
        run_builder(kind, path);
        if (has_history) run_builder("history", path, bytes(), journal_mode);
        // In PERSIST each read looks at the journal that is left.
        Worker writer("update", path, journal_mode);
        writer.command("update 1 0");
        writer.times_answer();
      }
    }
    settle();
    sync();
    for (const char* operation : kOperations) compare(operation, journal_mode, paths);
  }

  void load(const std::string& way, const std::string& journal_mode) {
    const std::string name = load_name(way, journal_mode);
    if (!way.empty()) make_inputs();
    std::vector<std::vector<double>> seconds(2);
    std::vector<double> paired;
    for (int round = 0; round < kLoads; round++) {
      for (size_t i = 0; i < directories_.size(); i++) {
        const std::string path = directories_[i] + "/" + name + std::to_string(round);
        const int64_t start = now_ns();
        run_load(way, path, journal_mode);
        seconds[i].push_back(static_cast<double>(now_ns() - start) / 1e9);
        settle();
        test::run_command({"/bin/rm", path}, kSettle);
        settle();
        sync();  // what is left to do for this load is not to slow the next one
      }
      paired.push_back(seconds[0].back() / seconds[1].back());
    }
    Record(name)
        .number("replica", with_replica_)
        .text("unit", "s")
        .number("bytes", static_cast<double>(way.empty() ? bytes() : input_bytes()))
        .number("native", median(seconds[0]))
        .number("median", median(seconds[1]))
        .number("ratio_paired", median(paired))
        .numbers("rounds", seconds[1])
        .print(name + "  " + short_number(median(seconds[1])) + " s, natively " + short_number(median(seconds[0])) +
               " s  ratio " + short_number(median(paired)) + suffix());
  }

 private:
  static constexpr int kLoads = 5;

  int64_t bytes() const { return 2 * options_.big_bytes(); }
  int64_t input_bytes() const { return options_.big_bytes() / 2; }
  std::string input(const std::string& way) const { return directories_[0] + "/input." + way; }

  void make_inputs() {
    if (std::filesystem::exists(input("restore"))) return;
    run_builder("load", input("restore"), input_bytes(), "delete");
    test::run_command({"/usr/bin/env", "sqlite3", input("restore"), ".once '" + input("dump") + "'", ".dump",
                       ".headers on", ".mode csv", ".once '" + input("csv") + "'", "SELECT * FROM bulk"},
                      kSettle);
  }

  void run_load(const std::string& way, const std::string& path, const std::string& journal_mode) {
    if (way.empty()) return run_builder("load", path, bytes(), journal_mode);
    const std::string file = "'" + input(way) + "'";
    const std::string command = way == "dump"  ? ".read " + file
                                : way == "csv" ? ".import --csv " + file + " bulk"
                                               : ".restore " + file;
    test::run_command({"/usr/bin/env", "sqlite3", "-bail", path, "PRAGMA journal_mode=" + journal_mode, command},
                      kSettle);
  }

  std::string suffix() const { return with_replica_ ? "  with a replica" : ""; }
  // A replica that still applies would take CPU from what is measured next.
  void settle() {
    if (with_replica_) cluster_.wait_for_equal(kSettle);
  }

  // By slices in turn: the machine's speed changes from minute to minute by more than is looked for here.
  void compare(const std::string& operation, const std::string& journal_mode, const std::vector<std::string>& paths) {
    std::vector<Worker> workers;
    for (const std::string& path : paths) workers.emplace_back(operation, path, journal_mode);
    std::vector<double> before, after;
    // A mount's cache has nothing of a file that was passed through for its maker.
    const int warming_ms = operation == "point_read" && !options_.quick ? 2000 : options_.slice_ms;
    for (int round = -1; round < options_.rounds; round++) {
      std::vector<double> rates;
      for (Worker& worker : workers) {
        worker.command("run " + std::to_string(round < 0 ? warming_ms : options_.slice_ms));
        rates.push_back(worker.slice_answer().rate());
        settle();
      }
      if (round < 0) continue;  // it warms caches
      before.push_back(rates[1] / rates[0]);
      after.push_back(rates[3] / rates[2]);
    }
    report(operation, journal_mode, median(before), median(after));
  }

  void report(const std::string& operation, const std::string& journal_mode, double before, double after) {
    char summary[160];
    snprintf(summary, sizeof summary, "history_%-8s %-15s %.2f of native, %.2f before  ratio %.2f%s",
             journal_mode.c_str(), operation.c_str(), after, before, after / before, suffix().c_str());
    Record("history_" + journal_mode)
        .number("replica", with_replica_)
        .text("operation", operation)
        .number("bytes", static_cast<double>(bytes()))
        .number("before", before)
        .number("after", after)
        .number("ratio", after / before)
        .print(summary);
  }

  Options options_;
  bool with_replica_;
  test::Cluster cluster_;
  std::vector<std::string> directories_;  // native, mount
};

}  // namespace

std::vector<std::string> history_names() {
  std::vector<std::string> names;
  for (const char* way : kLoadWays) {
    for (const char* journal_mode : kLoadModes) names.push_back(load_name(way, journal_mode));
  }
  for (const char* journal_mode : kJournalModes) names.push_back(std::string("history_") + journal_mode);
  return names;
}

void run_history(const Options& options) {
  for (bool with_replica : {false, true}) {
    if (options.replica == (with_replica ? "no" : "yes")) continue;
    Pair pair(options, with_replica);
    for (const char* way : kLoadWays) {
      for (const char* journal_mode : kLoadModes) {
        if (options.wants(load_name(way, journal_mode))) pair.load(way, journal_mode);
      }
    }
    for (const char* journal_mode : kJournalModes) {
      if (options.wants(std::string("history_") + journal_mode)) pair.history(journal_mode);
    }
  }
}

}  // namespace litefs::bench
