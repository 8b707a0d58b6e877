#include "fuse/databases/virtual_files.h"

#include "db/apply/replica_files.h"
#include "fuse/fs/commit_outcomes.h"
#include "node/forward/forwarding.h"
#include "node/status/status.h"

namespace litefs {

namespace {

constexpr const char* kPrimaryFile = ".primary";
constexpr const char* kRoleFile = ".role";
constexpr const char* kLagFile = ".lag";
constexpr const char* kPositionSuffix = "-pos";
constexpr std::string_view kLockSuffix = "-lock";

std::string database_of_position_file(const std::string& name) {
  return name.substr(0, name.size() - std::string(kPositionSuffix).size());
}

// What a stopped database had before says nothing of what its files hold.
bool has_position(Database& database) {
  const DatabaseInfo info = database.info();
  return info.size_pages != 0 && info.state != DatabaseState::kStopped && database.replica().shown();
}

bool is_in_data_dir(Node& node, const std::string& path) {
  const Result<bool> there = node.environment().files.exists(node.options().data_dir + path);
  return !there.ok() || there.value();
}

bool has_real_file(Node& node, const std::string& name) {
  return is_in_data_dir(node, "/db/" + name) || is_in_data_dir(node, "/local/" + name);
}

}  // namespace

bool VirtualFiles::is_virtual_name(const std::string& name) {
  return name == kPrimaryFile || name == kRoleFile || name == kLagFile || name.ends_with(kPositionSuffix) ||
         shows_lock_file(name) || (name == CommitOutcomes::kFile && !has_real_file(node_, name));
}

bool VirtualFiles::is_lock_file(const std::string& name) { return name.ends_with(kLockSuffix); }

// The ending is not reserved: a database, a directory or an ordinary file that has the name keeps it.
bool VirtualFiles::shows_lock_file(const std::string& name) {
  if (!is_lock_file(name)) return false;
  const std::string database = name.substr(0, name.size() - kLockSuffix.size());
  return node_.store().find(database) && is_in_data_dir(node_, "/db/" + database) && !has_real_file(node_, name);
}

// The lock itself is the kernel's (docs/internals/fuse.md section 1). So the turn lasts from the open to the close.
void VirtualFiles::lock_file_opened(const std::string& name, bool may_write,
                                    const std::function<void(Result<uint64_t>)>& done) {
  if (!node_.forwarding().forwards() || !may_write) {
    if (!node_.is_primary() && !node_.options().replica_writes.forwards && !told_of_halt_.exchange(true))
      log_.warning(
              "the HALT lock does not let a replica write: set 'replica-writes: forward', or send writes to the "
              "primary")
          .kv("file", name);
    return done(0);
  }
  const auto halt = std::make_shared<bool>();
  const auto taken = [this, halt, done](const Status& outcome) {
    if (!outcome.ok()) return done(outcome.error());
    uint64_t handle = 0;
    {
      MutexLock lock(mutex_);
      halts_[handle = ++last_halt_] = halt;
    }
    done(handle);
  };
  node_.forwarding().begin(name.substr(0, name.size() - kLockSuffix.size()),
                           {.kind = Borrower::Kind::kHalt,
                            .done = taken,
                            .has_ended = [held = std::weak_ptr<bool>(halt)] { return held.expired(); }});
}

void VirtualFiles::lock_file_closed(uint64_t handle) {
  MutexLock lock(mutex_);
  halts_.erase(handle);
}

std::optional<int64_t> VirtualFiles::virtual_time_ms(const std::string& name) {
  if (name != kLagFile) return std::nullopt;
  const std::optional<int64_t> lag_ms = node_.lag_ms();
  return lag_ms ? node_.environment().clock.wall_ms() - *lag_ms : 0;
}

bool VirtualFiles::yields_name(const std::string& name) {
  return name.ends_with(kPositionSuffix) && !node_.store().find(database_of_position_file(name));
}

// The content of a virtual file that says nothing of a database.
std::optional<std::string> VirtualFiles::node_file(const std::string& name) {
  if (is_lock_file(name)) return "";
  if (name == CommitOutcomes::kFile) return std::string(CommitOutcomes::kUnknown);  // the mount knows who asks
  if (name == kRoleFile) return std::string(node_role_name(node_.role())) + "\n";
  if (name == kLagFile) return lag_file_text(node_.lag_ms());
  std::string host = node_.primary_hostname();
  return host.empty() ? std::optional<std::string>() : host + "\n";
}

// The database of a NAME-pos, if it has a position.
std::shared_ptr<Database> VirtualFiles::positioned(const std::string& name) {
  std::shared_ptr<Database> database = node_.store().find(database_of_position_file(name));
  return database && has_position(*database) ? database : nullptr;
}

Result<std::optional<std::string>> VirtualFiles::virtual_file(const std::string& name) {
  if (!name.ends_with(kPositionSuffix)) return node_file(name);
  std::shared_ptr<Database> database = positioned(name);
  if (!database) return std::optional<std::string>();
  TRY(database->update_position());
  return std::optional<std::string>(position_text(database->position()) + "\n");
}

// That of a position is always the same.
std::optional<size_t> VirtualFiles::virtual_size(const std::string& name) {
  if (name.ends_with(kPositionSuffix)) {
    return positioned(name) ? position_text(Position()).size() + 1 : std::optional<size_t>();
  }
  // Not in node_file(): a process that has just opened the file still reads the name.
  if (name == kPrimaryFile && !node_.reaches_primary()) return std::nullopt;
  const std::optional<std::string> text = node_file(name);
  return text ? text->size() : std::optional<size_t>();
}

std::vector<std::string> VirtualFiles::virtual_names() {
  std::vector<std::string> names;
  if (virtual_size(kPrimaryFile)) names.push_back(kPrimaryFile);
  names.push_back(kLagFile);
  names.push_back(kRoleFile);
  for (const std::shared_ptr<Database>& database : node_.store().all()) {
    const std::string& name = database->name();
    if (!name.contains('/') && has_position(*database)) names.push_back(name + kPositionSuffix);
  }
  return names;
}

}  // namespace litefs
