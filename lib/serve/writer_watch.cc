#include "serve/writer_watch.h"

#include <algorithm>
#include <filesystem>
#include <future>
#include <utility>

#include "db/lifecycle/lifecycle.h"
#include "env/data_layout.h"
#include "node/database_catalog.h"
#include "node/failover/role_requests.h"
#include "node/status/node_role.h"
#include "serve/database/plain_sharing.h"

namespace litefs {
namespace {

// Longer than any sleep of SQLite's busy handler.
constexpr std::chrono::milliseconds kWritersLookEvery{120};
// How many looks have to find transactions: at first, and at most. A usual busy timeout outlasts both.
constexpr int kBusyLooksFirst = 3;
constexpr int kBusyLooksMax = 24;
// A busy machine may let a writer miss one look.
constexpr int kIdleLooksForgiven = 1;
// A look for users reads /proc. Such looks take at most one part in this many of a processor.
constexpr int kUsersPauseFactor = 50;
// Up to so many databases are kept open, so that users in another process namespace are noticed too.
constexpr size_t kWokenDatabasesMax = 64;

}  // namespace

void WriterWatch::start() {
  if (!node_.options().lease.promotes_on_write || !node_.options().candidate) return;
  std::error_code unknown;
  root_ = std::filesystem::canonical(databases_dir(node_.options().data_dir), unknown) / "";
  thread_ = node_.environment().runtime.start_thread("writer watch", [this] { run(); });
}

void WriterWatch::stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    stopped_.notify_all();
  }
  thread_.reset();
}

void WriterWatch::run() {
  Runtime& runtime = node_.environment().runtime;
  busy_looks_needed_ = kBusyLooksFirst;
  for (Epoch led;;) {
    // Among peers, an operator may remove a replica's file to get a new copy.
    if (node_.is_ready() && !node_.options().takes_peers) repeat_removals();
    if (node_.role() == NodeRole::kReplica && node_.is_ready() && !node_.is_stopping()) {
      if (led != Epoch()) {
        // A program that has written here is likely to again, and it may have no busy timeout.
        busy_looks_needed_ = has_commit_of(led) ? 1 : std::clamp(2 * busy_looks_needed_, 2, kBusyLooksMax);
        look_for_new_databases(false);  // two nodes would pass the lease back and forth for ever
      }
      led = Epoch();
      look_as_replica();
    } else if (node_.role() == NodeRole::kPrimary) {
      led = node_.node_file().epoch();
      busy_looks_ = 0;
    }
    const Runtime::TimePoint next = runtime.now() + kWritersLookEvery;
    MutexLock lock(mutex_);
    while (!is_stopping_ && runtime.wait_until(stopped_, mutex_, next)) continue;
    if (is_stopping_) return;
  }
}

void WriterWatch::look_as_replica() {
  look_for_new_databases(true);
  if (node_.environment().runtime.now() >= next_look_for_users_) look_for_users();
  const std::string busy = find_busy_database();
  idle_looks_ = busy.empty() ? idle_looks_ + 1 : 0;
  if (idle_looks_ > kIdleLooksForgiven) busy_looks_ = 0;
  if (busy.empty() || ++busy_looks_ < busy_looks_needed_) return;
  busy_looks_ = 0;
  look_for_users();
  const std::shared_ptr<Database> database = node_.store().find(busy);
  const bool is_unseen = !users_.open.contains(root_ + busy) && database &&
                         PlainSharing::of(*database).probe_use(true) != PlainSharing::Use::kNoConnection;
  if (is_unseen || users_.unhooked.contains(root_ + busy)) ask(busy);
}

void WriterWatch::look_for_users() {
  Runtime& runtime = node_.environment().runtime;
  const Runtime::TimePoint began = runtime.now();
  const std::vector<std::shared_ptr<Database>> databases = node_.store().all();
  std::set<std::string> paths;
  for (const std::shared_ptr<Database>& database : databases) paths.insert(root_ + database->name());
  users_ = find_database_users(paths);
  for (const std::shared_ptr<Database>& database : databases) {
    if (databases.size() <= kWokenDatabasesMax || users_.unhooked.contains(root_ + database->name()))
      static_cast<void>(database->lifecycle().wake().ok());
  }
  next_look_for_users_ = runtime.now() + (runtime.now() - began) * kUsersPauseFactor;
}

std::string WriterWatch::find_busy_database() {
  std::string busy;
  for (const std::shared_ptr<Database>& database : node_.store().open_ones()) {
    if (database->name() == kArchiveName) continue;
    const std::string path = root_ + database->name();
    const bool may_be_written = users_.unhooked.contains(path) || !users_.open.contains(path);
    if (PlainSharing::of(*database).probe_use(may_be_written) == PlainSharing::Use::kTransactions)
      busy = database->name();
  }
  return busy;
}

void WriterWatch::look_for_new_databases(bool may_ask) {
  std::set<std::string> found;
  for (const auto& [name, why] : front_end_.unreplicated()) {
    found.insert(name);
    if (may_ask && !new_databases_.contains(name)) ask(name);
  }
  new_databases_ = std::move(found);
}

void WriterWatch::repeat_removals() {
  // A primary's notes are from its promotion, which has opened those databases.
  auto removed = node_.is_primary() ? node_.store().open_ones() : node_.store().all();
  std::erase_if(removed, [](const auto& database) {
    return !database->sharing().has_noted_removal() || database->name() == kArchiveName;
  });
  if (removed.empty()) return;
  const auto answer = std::make_shared<std::promise<Status>>();
  node_.requests().promote_for_write([answer](const Status& outcome) { answer->set_value(outcome); });
  const Status promoted = answer->get_future().get();
  for (const std::shared_ptr<Database>& database : removed) {
    if (const Status deleted = repeat_removal(*database, promoted); !deleted.ok()) {
      node_.environment()
          .log.warning("a database that was removed here without the lease stays; use 'litefs delete'")
          .kv("database", database->name())
          .error(deleted.error());
    }
  }
}

Status WriterWatch::repeat_removal(Database& database, const Status& promoted) {
  // This also finds a file that a program has put under the name.
  const Result<std::string> position =
      promoted.ok() ? node_.catalog().captured_position(database.name()) : promoted.error();
  const std::optional<Position> removed_at = database.sharing().take_noted_removal();
  if (!removed_at || (position.ok() && !database.exists())) return {};
  if (!position.ok()) return position.error();
  if (database.position() != *removed_at) return Error(ErrorCode::kBusy, "it has been written since");
  return front_end_.delete_database(database.name());
}

bool WriterWatch::has_commit_of(Epoch epoch) {
  return std::ranges::any_of(node_.store().open_ones(),
                             [epoch](const auto& database) { return database->position().epoch == epoch; });
}

void WriterWatch::ask(const std::string& database) {
  node_.environment()
      .log.info("a program without the preloaded library may be waiting to write")
      .kv("database", database);
  node_.requests().promote_for_write([](const Status&) {});
}

}  // namespace litefs
