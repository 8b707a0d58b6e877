// The columns of the benchmark: the ways to run SQLite that are compared with native files.
//
// Thread rule: one thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "bench/bench.h"

namespace litefs::bench {

// A directory in which applications open their databases, and the processes behind it. They end with the object.
class Column {
 public:
  Column(std::string name, std::string directory) : name_(std::move(name)), directory_(std::move(directory)) {}
  virtual ~Column() = default;
  Column(const Column&) = delete;
  Column& operator=(const Column&) = delete;

  const std::string& name() const { return name_; }
  std::string path(const std::string& database) const { return directory_ + "/" + database; }

  // The process whose CPU time is counted beside the application's; 0: none.
  virtual pid_t server() const { return 0; }
  virtual bool has_rollback_modes() const { return true; }
  // Whether it is a mount of litefs, which is also compared with the bare pass-through.
  virtual bool is_mount() const { return false; }

  // Around all slices of a benchmark, on a database that exists.
  virtual void begin_benchmark(const std::string& /*database*/) {}
  virtual void end_benchmark() {}
  // Around each slice. After end_slice() the column's processes take no time from another column.
  virtual void begin_slice() {}
  virtual void end_slice() {}
  // Before end_slice(), once the applications have gone: lets the column do what it does in a quiet time.
  virtual void rest() {}

 private:
  std::string name_;
  std::string directory_;
};

// The names that Options::columns may hold.
std::vector<std::string> column_names();
// Those of the chosen columns that are front ends of litefs.
std::vector<std::string> chosen_front_ends(const Options& options);

// A primary and `nodes - 1` replicas with one of these front ends. If they do not start, it says why and answers null.
std::unique_ptr<test::Cluster> start_nodes(const Options& options, const std::string& front_end, size_t nodes);

// Native files first, then each chosen column that starts. `scratch` is an empty directory that outlives them.
std::vector<std::unique_ptr<Column>> start_columns(const Options& options, const std::string& scratch,
                                                   bool with_replica);

}  // namespace litefs::bench
