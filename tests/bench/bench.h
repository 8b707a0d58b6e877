// The benchmark's parts and what they share. Thread rule: one thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "bench/report.h"
#include "bench/worker.h"
#include "support/cpp/cluster.h"

namespace litefs::bench {

struct Options {
  std::vector<std::string> only;  // names; empty: all
  std::vector<std::string> columns;  // likewise
  std::string replica = "both";   // no, yes, both
  std::string start = "warm";     // cold, warm, both
  int rounds = 9;
  int slice_ms = 300;
  int64_t databases = 2000;  // how many the benchmark of many makes
  int soak_minutes = 2;      // how long the benchmark soak takes
  bool quick = false;        // fewer rounds, smaller databases: to see that it works, not for figures
  std::string litefs;
  std::string baseline;  // another litefs, to compare with; empty: none
  std::string passthrough;
  std::string litestream;
  std::string directory;  // where everything is made; empty: the system's temporary directory

  bool wants(const std::string& name) const;
  bool wants_column(const std::string& name) const;
  int64_t big_bytes() const { return quick ? 20'000'000 : 200'000'000; }
  int64_t resync_bytes() const { return quick ? 60'000'000 : 500'000'000; }
  int64_t huge_bytes() const { return quick ? 60'000'000 : 2'000'000'000; }
  test::ClusterOptions cluster(size_t nodes) const;
};

// The names that `only` may hold, of each part.
std::vector<std::string> local_names();
std::vector<std::string> history_names();
std::vector<std::string> replication_names();
std::vector<std::string> restart_names();
std::vector<std::string> many_names();
std::vector<std::string> soak_names();

// Applications on native files and on each column (columns.h), in interleaved slices.
void run_local(const Options& options, bool with_replica);
// Bulk loads, and operations before and after a large history.
void run_history(const Options& options);
// Latency, catch-up, bytes on the wire, the size of the WAL, first load, resync.
void run_replication(const Options& options);
// Restart after SIGKILL, memory, idle CPU.
void run_restart(const Options& options);
// Many databases: creation, short connections, memory, descriptors, CPU at rest, start.
void run_many(const Options& options);
int run_lives(const std::string& directory, bool wal_only);
// The nodes' memory and disk, each minute of a mixed load.
void run_soak(const Options& options);

}  // namespace litefs::bench
