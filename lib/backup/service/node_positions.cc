#include "backup/service/node_positions.h"

#include <algorithm>

#include "db/lifecycle/file_sharing.h"
#include "db/state/history.h"
#include "env/data_layout.h"
#include "env/directory_tree.h"

namespace litefs {
namespace {

// The last position of a database that is not of a later epoch. Zero: the log has only later ones.
Position last_position_in(Database& database, Epoch epoch) {
  const Position now = database.position();
  if (now.epoch <= epoch) return now;
  Position last;
  for (uint64_t low = 1, end = now.txid.value; low < end;) {
    const uint64_t middle = low + (end - low) / 2;
    const std::optional<LogEntryInfo> entry = database.history().find(TxId{middle});
    if (entry && entry->position.epoch > epoch) {
      end = middle;
      continue;
    }
    if (entry) last = entry->position;
    low = middle + 1;
  }
  return last;
}

bool is_copied(const std::shared_ptr<Database>& database, int64_t before_ns) {
  return database && database->sharing().copied_ns > before_ns;
}

}  // namespace

BackupProgress::Positions positions_of(const std::vector<std::shared_ptr<Database>>& databases) {
  BackupProgress::Positions positions;
  positions.reserve(databases.size());
  for (const std::shared_ptr<Database>& database : databases)
    positions.emplace_back(database->name(), database->position());
  return positions;
}

BackupProgress::Positions positions_owed(Store& databases, Epoch epoch) {
  BackupProgress::Positions positions;
  for (const std::shared_ptr<Database>& database : databases.all()) {
    const Position last = last_position_in(*database, epoch);
    if (last != Position()) positions.emplace_back(database->name(), last);
  }
  return positions;
}

Status catch_up_before(Node& node, const std::string& name, int64_t before_ns) {
  FrontEnd* const front_end = node.front_end();
  if (!front_end || node.is_stopping() || is_copied(node.store().find(name), before_ns)) return {};
  node.store().capture_bypassing(name);
  Status followed = front_end->catch_up_with(name);
  if (followed.ok() || !name.empty()) return followed;
  const Result<std::map<std::string, Error>> unreadable = front_end->catch_up_with_readable();
  if (!unreadable.ok()) return followed;
  for (const auto& [each, why] : unreadable.value()) {
    if (!is_copied(node.store().find(each), before_ns)) return why;
  }
  return {};
}

Status check_captured(Store& databases, const std::string& name, int64_t before_ns) {
  for (const std::shared_ptr<Database>& database : name.empty() ? databases.all() : std::vector{databases.find(name)}) {
    const DatabaseState state = database ? database->state() : DatabaseState::kReady;
    if (state != DatabaseState::kStopped && state != DatabaseState::kFenced) continue;
    if (state == DatabaseState::kFenced && is_copied(database, before_ns)) continue;
    return Error(
        state == DatabaseState::kStopped ? ErrorCode::kUnavailable : ErrorCode::kBusy,
        database->name() + " is " + database_state_name(state) + ", and so not backed up: " + database->info().detail);
  }
  return {};
}

Status drain_databases(const std::vector<std::shared_ptr<Database>>& databases) {
  Status outcome;
  for (const std::shared_ptr<Database>& database : databases) {
    if (database->state() != DatabaseState::kReady) continue;
    const Status drained = database->update_position();
    if (outcome.ok() && !drained.ok()) outcome = drained.error().with_context(database->name());
  }
  return outcome;
}

std::string unreplicated_text(FrontEnd* front_end) {
  if (!front_end) return "";
  const std::map<std::string, std::string> files = front_end->unreplicated();
  if (files.empty()) return "";
  const std::string others = files.size() == 1 ? "" : " (" + std::to_string(files.size()) + " files in all)";
  return files.begin()->first + " is not replicated, and so not backed up" + others + ": " + files.begin()->second;
}

std::map<std::string, Position> files_left_out(Node& node) {
  std::map<std::string, Position> positions;
  if (FrontEnd* front_end = node.front_end()) {
    for (const auto& [name, reason] : front_end->unreplicated()) positions[name] = {};
  }
  // A file that has only just come has no reason yet.
  for (const std::shared_ptr<Database>& database : node.store().all()) {
    const std::string& name = database->name();
    const bool is_new =
        !database->exists() && !is_known_absent(node.environment().files, database_path(node.options().data_dir, name));
    if (is_new || positions.contains(name)) positions[name] = database->position();
  }
  return positions;
}

bool has_taken_in(Node& node, const std::map<std::string, Position>& left_out, Epoch epoch) {
  for (const auto& [name, before] : left_out) {
    const std::shared_ptr<Database> database = node.store().find(name);
    const Position now = database ? last_position_in(*database, epoch) : Position();
    if (now.epoch != epoch || now.txid <= before.txid) return false;
  }
  FrontEnd* const front_end = node.front_end();
  if (left_out.empty() || !front_end) return false;
  // The front end keeps its reason for a file until its next look.
  const std::map<std::string, std::string> files = front_end->unreplicated();
  if (files.empty()) return front_end->catch_up_with("").ok();
  return std::all_of(files.begin(), files.end(), [&](const auto& file) { return left_out.contains(file.first); });
}

Result<BackupProgress::Positions> positions_now(Node& node, const BackupControl::Wait& wait) {
  std::vector<std::shared_ptr<Database>> databases =
      wait.name.empty() ? node.store().all() : std::vector{node.store().find(wait.name)};
  if (!wait.name.empty() && !databases.front()) return Error(ErrorCode::kNotFound, "there is no database " + wait.name);
  TRY(drain_databases(databases));
  BackupProgress::Positions positions = positions_of(databases);
  if (!wait.name.empty() && wait.txid) positions.front().second.txid = *wait.txid;
  return positions;
}

}  // namespace litefs
