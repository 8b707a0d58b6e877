// One node's store on plain files, without a mount or a network: a test calls what the front ends would call.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "db/lifecycle/lifecycle.h"
#include "db/state/control.h"
#include "db/store.h"
#include "embed/vfs_sharing.h"
#include "fuse/databases/mount_sharing.h"
#include "shell.h"
#include "sqlite/header.h"

namespace litefs::test {

class StderrSink final : public LogSink {
 public:
  void write(LogLevel level, std::string_view line) override {
    if (level != LogLevel::kDebug) {
      MutexLock lock(mutex_);
      lines_ += std::string(log_level_name(level)) + " " + std::string(line) + "\n";
    }
    if (std::getenv("LITEFS_TEST_LOG"))
      std::fprintf(stderr, "%s %.*s\n", log_level_name(level), static_cast<int>(line.size()), line.data());
  }
  bool has(const std::string& text) {
    MutexLock lock(mutex_);
    return lines_.find(text) != std::string::npos;
  }

 private:
  Mutex mutex_;
  std::string lines_ GUARDED_BY(mutex_);
};

// What a node gets from outside of it besides its files.
struct Outside {
  std::unique_ptr<Clock> clock = system_clock();
  std::unique_ptr<Random> random = system_random();
  uint64_t segment_bytes = 16u << 20;  // of its change logs
  // As behind a mount: applications lock other files than the real ones.
  bool mounted = false;
};

// Whether or not another process has the database open.
inline Status try_take_over(Database& database, Epoch epoch) {
  return dynamic_cast<VfsSharing&>(database.sharing()).take_over(epoch);
}

class TestNode : private DatabaseObserver, private LockProvider {
 public:
  // `files`: in place of the operating system's, for faults. `has_clients`: others go on using the databases.
  explicit TestNode(const std::string& directory, FileSystem* files = nullptr, NodeId node = NodeId{7},
                    bool has_clients = false, Outside outside = {})
      : directory_(directory), faults_(files), node_(node), has_clients_(has_clients), outside_(std::move(outside)) {
    open();
  }

  // As a fresh start of the process: everything in memory is forgotten.
  void restart() {
    store_.reset();
    batches_.clear();
    open();
  }
  std::shared_ptr<Database> database(const std::string& name) { return store_->find_or_create(name).value(); }
  std::shared_ptr<Database> start_primary(const std::string& name, uint64_t epoch) {
    auto db = database(name);
    Status started = db->sharing().start(Epoch{epoch});
    INFO((started.ok() ? "" : started.error().message()));
    REQUIRE(started.ok());
    return db;
  }
  // While others go on using the files.
  std::shared_ptr<Database> take_over(const std::string& name, uint64_t epoch) {
    auto db = database(name);
    Status started = try_take_over(*db, Epoch{epoch});
    INFO((started.ok() ? "" : started.error().message()));
    REQUIRE(started.ok());
    return db;
  }
  std::shared_ptr<Database> take_over_replica(const std::string& name) {
    auto db = database(name);
    Status started = try_take_over(*db, Epoch());
    INFO((started.ok() ? "" : started.error().message()));
    REQUIRE(started.ok());
    return db;
  }
  std::shared_ptr<Database> start_replica(const std::string& name) {
    auto db = database(name);
    Status started = db->sharing().start(Epoch());
    INFO((started.ok() ? "" : started.error().message()));
    REQUIRE(started.ok());
    Status attached = db->lifecycle().attach();
    INFO((attached.ok() ? "" : attached.error().message()));
    REQUIRE(attached.ok());
    return db;
  }
  std::vector<std::string> names() {
    std::vector<std::string> names;
    for (const std::shared_ptr<Database>& database : store_->all()) names.push_back(database->name());
    return names;
  }
  bool has_logged(const std::string& text) { return sink_->has(text); }
  Store& store() { return *store_; }
  std::string file(const std::string& name) const { return directory_ + "/db/" + name; }
  std::deque<CommitBatch>& batches() { return batches_; }
  const std::string& directory() const { return directory_; }
  std::function<void(std::function<void()>)> run_later{};  // from the next restart() on
  std::function<void()> file_told{};                       // called when the kernel is to drop what it knows of a file
  std::function<void()> in_capture{};                      // called with the capture mutex held, at each commit
  std::atomic<int> lock_clients{0};  // that the node has opened

  // The checksum of a database's pages, computed apart from everything else, from a copy by SQLite's backup API. That
  // sets the copy's schema version, which is put back first.
  static Checksum content_checksum(const std::string& copy, uint32_t schema_version) {
    auto files = posix_file_system();
    Bytes all = files->read_all(copy, 1u << 30).value();
    DatabaseHeader header = DatabaseHeader::parse(all).value();
    store_be32(all.data() + 40, schema_version);
    Checksum sum;
    for (Pgno p = 1; p <= all.size() / header.page_size; ++p) {
      if (p == lock_page(header.page_size)) continue;
      MutableByteView page(all.data() + static_cast<size_t>(p - 1) * header.page_size, header.page_size);
      if (p == 1) mask_local_bytes(page);
      sum ^= page_hash(p, page);
    }
    return sum;
  }

 private:
  void open() {
    DatabaseEnvironment environment{faults_ ? *faults_ : *files_,
                                    *outside_.clock,
                                    *outside_.random,
                                    Log(sink_, LogLevel::kDebug),
                                    directory_,
                                    node_,
                                    *this,
                                    *this};
    environment.segment_bytes = outside_.segment_bytes;
    environment.run_later = run_later;
    environment.has_clients = [this] { return has_clients_; };
    environment.sharing = outside_.mounted ? mount_sharing() : vfs_sharing();
    store_ = std::make_unique<Store>(environment);
    Status opened = store_->open();
    REQUIRE(opened.ok());
  }
  void committed(const std::string&, CommitBatch batch) override {
    batches_.push_back(std::move(batch));
    if (in_capture) in_capture();
  }
  void changed(const std::string&) override {}
  Status file_resized(const std::string&) override {
    if (file_told) file_told();
    return {};
  }
  void file_created(const std::string&) override {}
  void file_removed(const std::string&) override {}
  Result<std::unique_ptr<LockClient>> open(const std::string& name) override {
    ++lock_clients;
    if (!outside_.mounted) return direct_lock_client(*files_, file(name));
    const std::string locked = directory_ + "/locked-" + escape_database_name(name);
    TRY(files_->open(locked, OpenMode::kCreate));
    return direct_lock_client(*files_, locked);
  }

  std::string directory_;
  FileSystem* faults_;
  NodeId node_;
  bool has_clients_;
  Outside outside_;
  std::unique_ptr<FileSystem> files_ = posix_file_system();
  std::shared_ptr<StderrSink> sink_ = std::make_shared<StderrSink>();
  std::unique_ptr<Store> store_;
  std::deque<CommitBatch> batches_;
};

// As if the machine had been started again since.
inline void put_on_another_boot(const std::string& control_path) {
  auto files = posix_file_system();
  std::unique_ptr<Control> control = std::move(Control::open(*files, control_path)).value();
  ControlState state = control->state();
  state.boot = state.boot ^ 1;
  control->store(state);
}

}  // namespace litefs::test
