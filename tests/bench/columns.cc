#include "bench/columns.h"

#include <signal.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>

namespace litefs::bench {

namespace {

constexpr test::Millis kSettle{120000};
constexpr test::Millis kStart{10000};
constexpr useconds_t kPollPauseUs = 10000;
constexpr useconds_t kNodeRestUs = 400'000;      // `serve` empties the WAL after the last close
constexpr useconds_t kBackupRestUs = 1'200'000;  // a backup works once a second

// Only the first paragraph of the message is shown: a program's usage may follow.
void leave_out(const std::string& column, const std::string& message) {
  const std::string why = message.substr(0, message.find("\n\n"));
  Record("left_out").text("target", column).text("why", why).print(column + " is left out: " + why);
}

std::string made(const std::string& directory) {
  std::filesystem::create_directories(directory);
  return directory;
}

// FUSE with passthrough and nothing else: what a mount costs before litefs does anything.
class BarePassthrough final : public Column {
 public:
  BarePassthrough(const std::string& program, const std::string& directory)
      : Column("passthrough", directory + "/mount") {
    test::SpawnOptions options;
    options.argv = {program, made(directory + "/backing"), made(directory + "/mount")};
    process_ = test::Process::spawn(options);
    if (process_->read_line(kStart) != "ready") throw std::runtime_error(program + " does not start");
  }
  ~BarePassthrough() override {
    process_->signal(SIGTERM);
    process_->wait(kStart);
  }

  pid_t server() const override { return process_->pid(); }

 private:
  std::unique_ptr<test::Process> process_;
};

// A primary, with or without a replica.
class Nodes final : public Column {
 public:
  Nodes(const std::string& name, std::unique_ptr<test::Cluster> cluster, std::string front_end)
      : Column(name, cluster->node(0).mount()), cluster_(std::move(cluster)), way_(std::move(front_end)) {}

  pid_t server() const override { return cluster_->node(0).process()->pid(); }
  bool has_rollback_modes() const override { return way_ != "serve"; }
  bool is_mount() const override { return way_ != "serve"; }

  void begin_benchmark(const std::string& database) override {
    cluster_->wait_for_state(0, database, "ready", kSettle);
    cluster_->wait_for_equal(kSettle);
  }
  void end_slice() override {
    if (cluster_->size() > 1) cluster_->wait_for_equal(kSettle);
  }
  void rest() override { usleep(kNodeRestUs); }

 private:
  std::unique_ptr<test::Cluster> cluster_;
  std::string way_;
};

// `serve` with a backup in a directory. Its process is stopped outside its own slices, as Litestream's is.
class BackedUpNode final : public Column {
 public:
  explicit BackedUpNode(std::unique_ptr<test::Cluster> cluster)
      : Column("serve_backup", cluster->node(0).mount()), cluster_(std::move(cluster)) {}

  pid_t server() const override { return cluster_->node(0).process()->pid(); }
  bool has_rollback_modes() const override { return false; }

  void begin_benchmark(const std::string& database) override {
    cluster_->wait_for_state(0, database, "ready", kSettle);
    wait_for_backup();
  }
  void end_benchmark() override {
    begin_slice();
    wait_for_backup();
  }
  void begin_slice() override { cluster_->node(0).process()->signal(SIGCONT); }
  void end_slice() override { cluster_->node(0).process()->signal(SIGSTOP); }
  void rest() override { usleep(kBackupRestUs); }

 private:
  void wait_for_backup() const {
    const std::string node = "/proc/" + std::to_string(server()) + "/exe";
    test::run_command({node, "backup", "sync", "-config", cluster_->node(0).directory() + "/litefs.yml"}, kSettle);
  }

  std::unique_ptr<test::Cluster> cluster_;
};

// Litestream with its default settings, replicating to a directory. It works once a second, which would mostly be in
// the slices of other columns. So its process is stopped outside its own slices.
class Litestream final : public Column {
 public:
  Litestream(std::string program, const std::string& directory)
      : Column("litestream", made(directory + "/db")), program_(std::move(program)), home_(directory) {
    test::run_command({program_, "version"});
  }

  pid_t server() const override { return process_ ? process_->pid() : 0; }
  bool has_rollback_modes() const override { return false; }

  // Each benchmark begins a replica of its own, and waits for its first copy.
  void begin_benchmark(const std::string& database) override {
    const std::string replica = home_ + "/replica";
    std::filesystem::remove_all(replica);
    std::filesystem::remove_all(path("." + database + "-litestream"));
    std::ofstream(home_ + "/litestream.yml")
        << "dbs:\n  - path: \"" << path(database) << "\"\n    replica:\n      url: \"file://" << replica << "\"\n";
    test::SpawnOptions options;
    options.argv = {program_, "replicate", "-config", home_ + "/litestream.yml"};
    options.output_path = home_ + "/log";
    process_ = test::Process::spawn(options);
    for (const test::Deadline deadline(kSettle); !has_copy(replica); usleep(kPollPauseUs)) {
      if (deadline.passed() || !process_->running()) fail("makes no copy");
    }
  }
  void end_benchmark() override {
    if (!process_->running()) fail("has ended");
    process_->signal(SIGCONT);
    process_->signal(SIGTERM);
    process_->wait(kSettle);
    process_.reset();
  }
  void begin_slice() override { process_->signal(SIGCONT); }
  void end_slice() override { process_->signal(SIGSTOP); }
  void rest() override { usleep(kBackupRestUs); }

 private:
  static bool has_copy(const std::string& replica) {
    std::error_code error;
    for (std::filesystem::recursive_directory_iterator at(replica, error), end; !error && at != end;
         at.increment(error)) {
      if (at->path().extension() == ".ltx") return true;
    }
    return false;
  }

  [[noreturn]] void fail(const std::string& what) const {
    throw std::runtime_error(program_ + " " + what + ": " + test::read_text_file(home_ + "/log"));
  }

  std::string program_;
  std::string home_;
  std::unique_ptr<test::Process> process_;  // during a benchmark
};

template <class Kind>
void add_program(std::vector<std::unique_ptr<Column>>& columns, const std::string& name, const std::string& program,
                 const std::string& scratch) {
  if (program.empty()) return leave_out(name, "no program was found; name it with --" + name);
  try {
    columns.push_back(std::make_unique<Kind>(program, scratch + "/" + name));
  } catch (const std::runtime_error& error) {
    leave_out(name, error.what());
  }
}

}  // namespace

std::vector<std::string> column_names() {
  return {"passthrough", "mount", "mount_off", "serve", "serve_backup", "litestream"};
}

std::vector<std::string> chosen_front_ends(const Options& options) {
  std::vector<std::string> chosen;
  for (const char* name : {"mount", "mount_off", "serve"}) {
    if (!options.litefs.empty() && options.wants_column(name)) chosen.emplace_back(name);
  }
  return chosen;
}

std::unique_ptr<test::Cluster> start_nodes(const Options& options, const std::string& front_end, size_t nodes) {
  test::ClusterOptions settings = options.cluster(nodes);
  settings.way = front_end.starts_with("serve") ? test::Way::kServe : test::Way::kMount;
  if (front_end == "mount_off") settings.fuse_settings = {"passthrough: \"off\""};
  auto cluster = std::make_unique<test::Cluster>(settings);
  if (front_end == "serve_backup") {
    for (size_t i = 0; i < nodes; ++i) {
      std::ofstream(cluster->node(i).directory() + "/litefs.yml", std::ios::app)
          << "backup:\n  url: \"file://" << cluster->directory() << "/backup\"\n";
    }
  }
  try {
    for (size_t i = 0; i < nodes; ++i) cluster->start(i);
  } catch (const std::runtime_error& error) {
    leave_out(front_end, error.what());
    cluster.reset();
  }
  return cluster;
}

std::vector<std::unique_ptr<Column>> start_columns(const Options& options, const std::string& scratch,
                                                   bool with_replica) {
  std::vector<std::unique_ptr<Column>> columns;
  columns.push_back(std::make_unique<Column>("native", made(scratch + "/native")));
  if (options.wants_column("passthrough")) {
    add_program<BarePassthrough>(columns, "passthrough", options.passthrough, scratch);
  }
  const auto add_nodes = [&](const std::string& name, const Options& settings, const std::string& front_end) {
    std::unique_ptr<test::Cluster> cluster = start_nodes(settings, front_end, with_replica ? 2 : 1);
    if (cluster) columns.push_back(std::make_unique<Nodes>(name, std::move(cluster), front_end));
  };
  const std::vector<std::string> front_ends = chosen_front_ends(options);
  if (!options.baseline.empty() && !front_ends.empty()) {
    Options baseline = options;
    baseline.litefs = options.baseline;
    add_nodes("baseline", baseline, front_ends.front());
  }
  for (const std::string& front_end : front_ends) add_nodes(front_end, options, front_end);
  if (!options.litefs.empty() && options.wants_column("serve_backup")) {
    std::unique_ptr<test::Cluster> cluster = start_nodes(options, "serve_backup", 1);
    if (cluster) columns.push_back(std::make_unique<BackedUpNode>(std::move(cluster)));
  }
  if (options.wants_column("litestream")) add_program<Litestream>(columns, "litestream", options.litestream, scratch);
  return columns;
}

}  // namespace litefs::bench
