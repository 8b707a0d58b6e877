#include "db/store.h"

#include <sys/stat.h>

#include <algorithm>

#include "db/capture/foreign_writes.h"
#include "db/capture/group_commit.h"
#include "db/files/new_database.h"
#include "db/state/directories.h"
#include "env/data_layout.h"
#include "env/meta_directories.h"
#include "env/process.h"
#include "env/worker_pool.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

Status capture_together(const std::vector<std::shared_ptr<Database>>& databases, uint64_t group,
                        bool prepares = false) {
  std::vector<GroupMember> members;
  for (const std::shared_ptr<Database>& database : databases) members.push_back(database->group_member());
  return GroupCommit(members).capture(group, prepares);
}

}  // namespace

Store::Store(const DatabaseEnvironment& environment) : env_(environment), open_(environment.clock) {
  env_.capture_with_others = [this](const std::string& name) { capture_with_others(name); };
  if (!env_.sharing.evicts) return;  // none ever rests
  env_.holds_files = [this](const std::string& name, bool open) {
    std::shared_ptr<Database> database = open ? find(name) : nullptr;
    if (database) open_.opened(std::move(database));
    if (!open) open_.closed(name);
  };
  env_.make_room = [this] { open_.make_room(); };
}

Status Store::open() {
  const std::string db_dir = databases_dir(env_.data_dir);
  const std::string meta_dir = env_.data_dir + "/meta";
  TRY(env_.files.make_directories(db_dir));
  if (!TRY(env_.files.exists(meta_dir))) TRY(make_private_directory(env_.files, meta_dir));
  std::set<std::string> names;
  for (const std::string& escaped : TRY(meta_entries(env_.files, env_.data_dir))) {
    std::optional<std::string> name = unescape_database_name(escaped);
    if (name && !choice().takes(*name)) {
      if (!choice().excludes(*name)) env_.log.warning("a former database is not chosen any more").kv("database", *name);
    } else if (name && !has_control_characters(*name)) {
      names.insert(*name);
    } else {
      env_.log.warning("no database's name; left alone").kv("directory", meta_dir + "/" + escaped);
    }
  }
  const std::string archive_meta = meta_directory(env_.data_dir, kArchiveName) + "/" + kArchiveName;
  const bool is_first = choice().finds_by_use && !TRY(env_.files.exists(archive_meta));
  TRY(find_files("", is_first, names));
  if (choice().takes_archive && is_database_file(database_path(env_.data_dir, kArchiveName)))
    names.insert(kArchiveName);
  enter_all({names.begin(), names.end()});
  resolve_groups();
  return {};
}

void Store::enter_all(const std::vector<std::string>& names) {
  MutexLock opening(opening_);
  share_out(*env_.runtime, names.size(), [&](size_t i) {
    Result<std::shared_ptr<Database>> opened = enter(names[i], env_.sharing.evicts);
    if (!opened.ok()) env_.log.error("cannot open a database").kv("database", names[i]).error(opened.error());
  });
}

// Enters the databases of a directory (relative to DATA/db) and of those below it.
Status Store::find_files(const std::string& directory, bool is_first, std::set<std::string>& names) {
  const std::string root = databases_dir(env_.data_dir) + "/";
  std::vector<std::string> entries = TRY(env_.files.list(root + directory));
  for (std::string& entry : entries) entry.insert(0, directory.empty() ? "" : directory + "/");
  std::erase_if(entries, [this](const auto& name) { return !choice().takes(name) && !choice().may_contain(name); });
  const auto exists = [&](const std::string& name) { return shows_use_by_sqlite(env_.files, root + name, is_first); };
  std::vector<uint32_t> modes(entries.size());
  share_out(*env_.runtime, entries.size(), [&](size_t i) {
    if (!check_database_name(entries[i]).ok()) return;
    if (const Result<FileInfo> info = env_.files.info(root + entries[i]); info.ok()) modes[i] = info.value().mode;
  });
  for (size_t i = 0; i < entries.size(); ++i) {
    const std::string& name = entries[i];
    if (has_control_characters(name)) {
      leave_alone(name, "a control character is in its name");
      continue;
    }
    if (!check_database_name(name).ok() || (name == kArchiveName && choice().takes_archive)) continue;
    if (S_ISDIR(modes[i])) {
      Status found = choice().may_contain(name) ? find_files(name, is_first, names) : Status();
      // Such as a volume's lost+found.
      if (!found.ok() && !(env_.sharing.finds_databases && found.error().code() == ErrorCode::kReadOnly)) return found;
    } else if (names.contains(name) || !choice().adopts(name, exists)) {
      continue;
    } else if (is_database_file(root + name)) {
      if (!choice().finds_by_use || obstacle_to_adoption(env_.files, root + name, name) == Obstacle::kNone)
        names.insert(name);
    } else {
      leave_alone(name, "no SQLite database");
    }
  }
  return {};
}

const FileChoice& Store::choice() const { return env_.sharing.choice; }

void Store::leave_alone(const std::string& name, const char* why) {
  if (env_.sharing.finds_databases) return;  // ordinary files lie beside the databases
  MutexLock lock(mutex_);
  foreign_.insert(name);
  env_.log.warning("left alone and not shown").kv("file", databases_dir(env_.data_dir) + "/" + name).kv("why", why);
}

bool Store::is_database_file(const std::string& path) {
  Result<FileInfo> info = env_.files.info(path);
  if (!info.ok() || !S_ISREG(info.value().mode)) return false;
  if (info.value().size_bytes == 0) return !env_.sharing.finds_databases;  // to SQLite it is an empty database
  Result<std::unique_ptr<File>> file = env_.files.open(path, OpenMode::kReadOnly);
  const Result<DatabaseHeader> header = file.ok() ? read_database_header(*file.value()) : file.error();
  // Its start tells of an error of the disk. `litefs serve` comes back to a file that it does not know.
  return header.ok() || (header.error().code() == ErrorCode::kIo && !env_.sharing.finds_databases);
}

std::map<std::string, Error> Store::capture_bypassing(const std::string& name) {
  std::map<std::string, Error> failures;
  if (!may_be_bypassed()) return failures;
  for (const std::shared_ptr<Database>& database : name.empty() ? open_ones() : std::vector{find(name)}) {
    const Status captured = database ? database->foreign_writes().capture_bypassing() : Status();
    if (!captured.ok()) failures.emplace(database->name(), captured.error());
  }
  return failures;
}

bool Store::is_foreign(const std::string& name) {
  MutexLock lock(mutex_);
  return foreign_.contains(name);
}

std::shared_ptr<Database> Store::find(const std::string& name) {
  MutexLock lock(mutex_);
  auto it = databases_.find(name);
  return it == databases_.end() ? nullptr : it->second;
}

Result<std::shared_ptr<Database>> Store::find_or_create(const std::string& name) {
  MutexLock opening(opening_);
  return enter(name, false);
}

// No other thread enters the same name meanwhile.
Result<std::shared_ptr<Database>> Store::enter(const std::string& name, bool closed) {
  if (std::shared_ptr<Database> database = find(name)) return database;
  TRY(check_database_name(name));
  if (!choice().takes(name))
    return Error(ErrorCode::kInvalid, "'" + name + "' is left out by this node's serve.databases or serve.exclude");
  const DatabasePaths paths(env_.data_dir, name);
  // Own files that cannot be looked at may be there. Left out, their database would pass for one that does not exist.
  const Result<bool> has_own_files = env_.files.exists(paths.meta());
  const bool is_new = has_own_files.ok() && !has_own_files.value() && !TRY(env_.files.exists(paths.database()));
  if (is_new) TRY(check_descriptors());
  // Not under mutex_: a database calls its observer, who may look for it here.
  using How = Database::How;
  const How how = is_new ? How::kNew : closed ? How::kClosed : How::kExisting;
  std::shared_ptr<Database> database = TRY(Database::open(env_, name, how));
  open_.opened(database);
  MutexLock lock(mutex_);
  databases_[name] = database;
  sorted_[name] = database;
  return database;
}

std::vector<std::shared_ptr<Database>> Store::all() {
  MutexLock lock(mutex_);
  std::vector<std::shared_ptr<Database>> databases;
  databases.reserve(sorted_.size());
  for (const auto& [name, database] : sorted_) databases.push_back(database);
  return databases;
}

Result<std::vector<std::shared_ptr<Database>>> Store::group_members(const std::string& super_journal) {
  // Its name is unique; the path before it is the application's.
  auto name_of = [](const std::string& path) { return path.substr(path.rfind('/') + 1); };
  std::vector<std::shared_ptr<Database>> members;
  // Beside a database that rests there is no journal in use.
  for (const std::shared_ptr<Database>& database : open_ones()) {
    if (name_of(TRY(database->super_journal().name())) == name_of(super_journal)) members.push_back(database);
  }
  std::sort(members.begin(), members.end(), [](const auto& a, const auto& b) { return a->name() < b->name(); });
  return members;
}

Status Store::capture_group(const std::string& super_journal, bool prepares) {
  std::vector<std::shared_ptr<Database>> members = TRY(group_members(super_journal));
  if (members.empty()) return {};
  Status captured = capture_together(members, new_group_id(super_journal, env_.random), prepares);
  return captured.ok() ? captured : Status(captured.error().with_context("a transaction over several databases"));
}

// The first of the journals is about to be final: all members' files are the transaction's outcome.
void Store::capture_with_others(const std::string& name) {
  const std::shared_ptr<Database> first = find(name);
  if (!first) return;
  const std::string super = first->super_journal().elsewhere();
  std::vector<std::shared_ptr<Database>> members;
  for (const std::shared_ptr<Database>& database : open_ones()) {
    if (database->super_journal().elsewhere() == super) members.push_back(database);
  }
  if (members.size() < 2) return;
  const Result<bool> rolled_back = first->journal().rolled_back();
  if (!rolled_back.ok() || rolled_back.value()) return;
  Status captured = capture_together(members, new_group_id(super, env_.random));
  if (!captured.ok()) env_.log.warning("databases record a common transaction each by itself").error(captured.error());
}

// What a death left of transactions over several databases. Before any of them is recovered, so that none of the
// records' members goes on without the others.
void Store::resolve_groups() {
  std::vector<std::shared_ptr<Database>> incomplete;
  std::set<std::string> committed;  // super-journals
  for (const std::shared_ptr<Database>& database : all()) {
    Result<std::optional<OpenGroup>> group = find_open_group(database->group_member());
    Result<bool> whole = true;
    if (group.ok() && group.value()) whole = has_whole_group(*group.value());
    if (!group.ok() || !whole.ok()) {
      database->stop_for(group.ok() ? whole.error() : group.error());
    } else if (!whole.value()) {
      incomplete.push_back(database);
    } else if (group.value()) {
      committed.insert(group.value()->super_journal);
    }
  }
  for (const std::shared_ptr<Database>& database : incomplete) {
    Status cut = cut_group(database->group_member());
    if (!cut.ok()) database->stop_for(cut.error());
  }
  // Where applications go on meanwhile, its writer unlinks it, or all members are played back. SQLite may have begun
  // that with one member: without the super-journal it would leave the others committed.
  if (env_.sharing.writes_unasked || (env_.has_clients && env_.has_clients())) return;
  for (const std::string& super : committed) {
    Status removed = env_.files.remove_if_there(super);
    if (!removed.ok()) env_.log.error("a transaction's super-journal stays").kv("file", super).error(removed.error());
  }
}

// False: another member's log lacks it.
Result<bool> Store::has_whole_group(const OpenGroup& group) {
  for (DatabaseId id : group.members) {
    bool found = false;
    for (const std::shared_ptr<Database>& member : all()) {
      if (member->id() == id && TRY(has_group(member->group_member(), group.id))) found = true;
    }
    if (!found) return false;
  }
  return true;
}

}  // namespace litefs
