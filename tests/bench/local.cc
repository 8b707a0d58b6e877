// Slices of a few hundred milliseconds, one column after another, many rounds: what the machine
// does meanwhile hits all columns alike, and each figure is a ratio to native SQLite in the same
// run.
#include <algorithm>
#include <fstream>
#include <iostream>
#include <limits>
#include <random>
#include <set>

#include "bench/bench.h"
#include "bench/columns.h"
#include "bench/proc.h"

namespace litefs::bench {

namespace {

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

// One column in one benchmark.
struct Cell {
  Column* column = nullptr;
  std::vector<Worker> idle;  // it has committed something, so that the WAL is there and holds frames
  std::vector<Worker> workers;
  std::vector<double> rates;  // of each round
  std::vector<double> p999_ns;
  // Of all rounds together.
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

const Cell* find_cell(const std::vector<Cell>& cells, const std::string& column) {
  const auto found =
      std::find_if(cells.begin(), cells.end(), [&](const Cell& cell) { return cell.column->name() == column; });
  return found == cells.end() ? nullptr : &*found;
}

std::string two_decimals(double value) {
  char text[32];
  snprintf(text, sizeof text, "%.2f", value);
  return text;
}

class LocalRun {
 public:
  LocalRun(const Options& options, bool with_replica)
      : options_(options),
        with_replica_(with_replica),
        scratch_(options.cluster(0)),
        columns_(start_columns(options, scratch_.directory(), with_replica)) {}

  void run(const LocalBench& bench, bool is_cold) {
    is_cold_ = is_cold;
    std::vector<Cell> cells;
    for (const std::unique_ptr<Column>& column : columns_) {
      if (column->has_rollback_modes() || !std::string_view(bench.database).ends_with("_delete")) {
        cells.push_back(prepare(*column, bench));
      }
    }
    std::vector<Cell*> order;
    for (Cell& cell : cells) order.push_back(&cell);
    std::mt19937 random(1);
    // A warm connection has a round behind it.
    for (int round = is_cold ? 0 : -1; round < options_.rounds; round++) {
      // Each round has another order, so that no column always follows the same, whose writes the disk still has to do.
      std::shuffle(order.begin(), order.end(), random);
      for (Cell* cell : order) {
        const Slice done = slice(*cell, bench);
        if (round < 0) continue;
        cell->rates.push_back(done.rate());
        cell->p999_ns.push_back(done.p999_ns);
      }
    }
    for (Cell& cell : cells) {
      cell.column->begin_slice();
      cell.workers.clear();
      cell.idle.clear();
      cell.column->end_benchmark();
    }
    report(bench.name, cells);
  }

  void print_table() const {
    if (table_.empty()) return;
    std::cerr << "\nRatios to native" << (with_replica_ ? ", with a replica" : "")
              << "; in brackets, to the bare pass-through:\n| benchmark |";
    for (size_t i = 1; i < columns_.size(); i++) std::cerr << " " << columns_[i]->name() << " |";
    std::cerr << "\n" << table_ << std::endl;
  }

  // The disk's own noise, by the same rounds.
  void run_fsync() {
    Worker worker("fsync", columns_[0]->path("disk"));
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
  Cell prepare(Column& column, const LocalBench& bench) {
    const std::string path = column.path(bench.database);
    if (built_.insert(path).second) {
      run_builder(std::string("build_") + bench.database, path, options_.big_bytes());
      // The native file is in the kernel's cache now. A mount's is not, where it was passed through for its maker.
      std::ifstream(path, std::ios::binary).ignore(std::numeric_limits<std::streamsize>::max());
    }
    column.begin_benchmark(bench.database);
    Cell cell;
    cell.column = &column;
    // Opened now, so that the mount passes the files of a database in WAL through.
    if (!bench.empty_wal && !is_cold_) {
      cell.idle.emplace_back("update", path);
      cell.idle.back().command("update 1 0");
      cell.idle.back().times_answer();
    }
    is_cold_ ? column.rest() : start_workers(cell, bench);
    column.end_slice();
    return cell;
  }

  static void start_workers(Cell& cell, const LocalBench& bench) {
    for (int i = 0; i < bench.processes; i++) {
      cell.workers.emplace_back(bench.worker, cell.column->path(bench.database));
      // It has opened the database when it answers.
      cell.workers.back().command("run 0");
      cell.workers.back().slice_answer();
    }
  }

  // The sum of its workers in one second, and the slowest one's percentile.
  Slice slice(Cell& cell, const LocalBench& bench) const {
    cell.column->begin_slice();
    if (is_cold_) start_workers(cell, bench);
    std::vector<pid_t> applications, servers;
    for (Worker& worker : cell.workers) applications.push_back(worker.process().pid());
    if (cell.column->server() != 0) servers.push_back(cell.column->server());
    const int64_t application_ns = cpu_ns(applications), server_ns = cpu_ns(servers);
    for (Worker& worker : cell.workers) worker.command("run " + std::to_string(options_.slice_ms));
    Slice sum{.seconds = 1};
    for (Worker& worker : cell.workers) {
      const Slice done = worker.slice_answer();
      sum.operations += done.rate();
      sum.p999_ns = std::max(sum.p999_ns, done.p999_ns);
      cell.operations += done.operations;
    }
    cell.application_ns += static_cast<double>(cpu_ns(applications) - application_ns);
    if (is_cold_) {
      cell.workers.clear();
      cell.column->rest();
    }
    cell.server_ns += static_cast<double>(cpu_ns(servers) - server_ns);
    cell.column->end_slice();
    return sum;
  }

  void report(const std::string& name, const std::vector<Cell>& cells) {
    table_ += "| " + name + (is_cold_ ? ", cold |" : " |");
    for (const std::unique_ptr<Column>& column : columns_) {
      const Cell* cell = find_cell(cells, column->name());
      const std::string text = cell ? report_cell(name, *cell, cells) : "-";
      if (column != columns_[0]) table_ += " " + text + " |";
    }
    table_ += "\n";
    const Cell* baseline = find_cell(cells, "baseline");
    const Cell* changed = baseline ? find_cell(cells, chosen_front_ends(options_).front()) : nullptr;
    if (changed) report_change(name, changed->column->name(), ratios(changed->rates, baseline->rates));
  }

  // Answers the cell's text in the table.
  std::string report_cell(const std::string& name, const Cell& cell, const std::vector<Cell>& cells) const {
    const std::vector<double>& native = cells[0].rates;
    const std::vector<double> paired = ratios(cell.rates, native);
    const double rate = median(cell.rates), ratio = rate / median(native);
    const double application_ns = cell.application_ns / cell.operations, server_ns = cell.server_ns / cell.operations;
    const char* const start = is_cold_ ? "cold" : "warm";
    char line[200];
    snprintf(line, sizeof line,
             "%-20s %s %-12s %10s/s  ratio %.2f  (paired %.2f, %.2f to %.2f)  CPU %.0f + %.0f us  99.9 %% %.0f us",
             name.c_str(), start, cell.column->name().c_str(), short_number(rate).c_str(), ratio, median(paired),
             percentile(paired, 0), percentile(paired, 1), application_ns / 1e3, server_ns / 1e3,
             median(cell.p999_ns) / 1e3);
    std::string summary = line, text = two_decimals(ratio);
    Record record(name);
    record.number("replica", with_replica_)
        .text("target", cell.column->name())
        .text("start", start)
        .text("unit", "1/s")
        .number("median", rate)
        .number("ratio", ratio)
        .number("ratio_paired", median(paired))
        .number("application_cpu_ns", application_ns)
        .number("server_cpu_ns", server_ns)
        .number("p999_ns", median(cell.p999_ns))
        .numbers("rounds", cell.rates);
    if (const Cell* bare = find_cell(cells, "passthrough"); bare && cell.column->is_mount()) {
      const double to_bare = rate / median(bare->rates);
      record.number("ratio_to_passthrough", to_bare);
      summary += "  " + two_decimals(to_bare) + " of the pass-through";
      text += " (" + two_decimals(to_bare) + ")";
    }
    record.print(summary + (with_replica_ ? "  with a replica" : ""));
    return text;
  }

  void report_change(const std::string& name, const std::string& column, const std::vector<double>& paired) const {
    char summary[160];
    snprintf(summary, sizeof summary, "%-20s %s to baseline %.2f  (half of the rounds: %.2f to %.2f)", name.c_str(),
             column.c_str(), median(paired), percentile(paired, 0.25), percentile(paired, 0.75));
    Record(name)
        .number("replica", with_replica_)
        .text("target", column + "_to_baseline")
        .number("ratio_paired", median(paired))
        .numbers("rounds", paired)
        .print(summary);
  }

  Options options_;
  bool with_replica_;
  bool is_cold_ = false;   // each slice has new processes, and nobody has the database open before
  test::Cluster scratch_;  // has no nodes: a directory that is cleaned up, with what is mounted in it
  std::vector<std::unique_ptr<Column>> columns_;
  std::set<std::string> built_;  // paths
  std::string table_;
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
    if (!options.wants(bench.name)) continue;
    if (options.start != "warm") run.run(bench, true);
    if (options.start != "cold") run.run(bench, false);
  }
  run.print_table();
}

}  // namespace litefs::bench
