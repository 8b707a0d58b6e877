#include "node/database_catalog.h"

#include "node/node.h"

namespace litefs {

Result<std::shared_ptr<Database>> DatabaseCatalog::create_database(const std::string& name) {
  if (node_.is_stopping()) return Error(ErrorCode::kBusy, "the node is stopping");
  if (!node_.takes_writes()) return node_.read_only();
  parts_.store.open_databases().make_room();
  std::shared_ptr<Database> database = TRY(parts_.store.find_or_create(name));
  if (!database->is_replica()) TRY(starter_.start(*database));
  if (!database->captures()) return Error(ErrorCode::kBusy, "'" + name + "' cannot be written here now");
  return database;
}

void DatabaseCatalog::wake_database(const std::shared_ptr<Database>& database,
                                    std::function<void(const Status&)> done) {
  const std::string& name = database->name();
  {
    MutexLock lock(mutex_);
    std::vector<std::function<void(const Status&)>>& waiting = waking_[name];
    waiting.push_back(std::move(done));
    if (waiting.size() > 1) return;
  }
  parts_.threads.workers.post([this, database] {
    const Status woken = database->lifecycle().wake();
    if (woken.ok()) database->lend_write_lock();
    if (!woken.ok() && !node_.is_primary() && !database->is_resting()) {
      // Its files were changed. The primary knows nothing of that, and may have nothing to send for long.
      parts_.threads.loop.post(
          [this, name = database->name(), error = woken.error()] { compare_with_primary(name, error); });
    }
    std::vector<std::function<void(const Status&)>> waiting;
    {
      MutexLock lock(mutex_);
      waiting = std::move(waking_.extract(database->name()).mapped());
    }
    for (const std::function<void(const Status&)>& done : waiting) done(woken);
  });
}

Status DatabaseCatalog::follow_file(const std::string& name, bool is_patient) {
  std::shared_ptr<Database> database = parts_.store.find(name);
  if (!database) {
    if (!node_.is_primary()) return Error(ErrorCode::kReadOnly, "it was made on a replica");
    parts_.store.open_databases().make_room();
    database = TRY(parts_.store.find_or_create(name));
  }
  // A replica's databases are started as their records come.
  if (database->state() == DatabaseState::kOpening && node_.is_primary() && !database->is_replica()) {
    TRY(starter_.start_fenced(*database));
  }
  const bool has_moved = TRY(database->lifecycle().plain().follow_file(is_patient));
  if (has_moved && database->is_replica()) {
    parts_.threads.loop.post(
        [this, name] { compare_with_primary(name, Error(ErrorCode::kBusy, "another program has changed its file")); });
  }
  return {};
}

Status DatabaseCatalog::delete_database(Database& database) {
  const bool stopped = database.info().state == DatabaseState::kStopped;
  // Connections go on writing a file that they have open.
  const Keep keep = database.lifecycle().is_file_open() ? Keep::kCopy : Keep::kMove;
  return parts_.reserve.lend(
      [&] { return stopped ? database.removal().drop_stopped(keep) : database.removal().drop(keep); });
}

Status DatabaseCatalog::empty_database(Database& database) {
  return parts_.reserve.lend([&] { return database.adoption().empty_file(); });
}

Status DatabaseCatalog::delete_closed(Database& database) {
  return parts_.reserve.lend([&] { return database.removal().remove_closed(); });
}

Status DatabaseCatalog::free_name(Database& database) {
  if (node_.is_primary()) TRY(housekeeper_.take_removal(database, std::nullopt));
  return {};
}

bool DatabaseCatalog::wait_readable(std::chrono::milliseconds deadline) {
  auto until = parts_.env.runtime.now() + deadline;
  for (;;) {
    const uint64_t seen = relay_.changes();
    bool all = true;
    for (const std::shared_ptr<Database>& database : parts_.store.all()) {
      DatabaseState state = database->info().state;
      bool readable = node_.is_primary() || !database->exists() || database->attached();
      if (state != DatabaseState::kStopped && (!readable || state == DatabaseState::kFenced)) all = false;
    }
    if (all) return true;
    if (!relay_.wait_change(seen, parts_.env.runtime, until)) return false;
  }
}

}  // namespace litefs
