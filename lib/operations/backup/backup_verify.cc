#include "operations/backup/backup_verify.h"

#include <algorithm>
#include <map>
#include <set>
#include <sstream>

#include "backup/format/object_id.h"
#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"
#include "operations/backup/backup_session.h"
#include "operations/client/temporary_directory.h"

namespace litefs {
namespace {

// Keeps the target of a request short.
constexpr size_t kSuspectsBytesMax = 2000;

// A reader's error has the URL of the object that is at fault.
void add_named_objects(const std::string& sentence, std::set<std::string>& keys) {
  for (const char* folder : {kCatalogFolder, kPackFolder, kDataFolder}) {
    for (size_t at = sentence.find(folder); at != std::string::npos; at = sentence.find(folder, at + 1)) {
      const std::string key = sentence.substr(at, sentence.find(' ', at) - at);
      if (ObjectId::parse(key)) keys.insert(key);
    }
  }
}

class BackupVerification {
 public:
  BackupVerification(FileSystem& files, const BackupVerifyRequest& request, OperationContext& context)
      : files_(files), request_(request), context_(context) {}

  Result<BackupVerdict> run() {
    if (const Status asked = request_.asks_node ? ask_node() : Status(); !asked.ok()) {
      if (asked.error().code() == ErrorCode::kCancelled) return asked.error();
      verdict_.not_compared = asked.error().message();
    }
    session_ = TRY(BackupSession::open(files_, request_.backup, TRY(temporary_.make("verify")), context_));
    const std::vector<uint64_t> sizes_bytes = choose_databases();
    if (verdict_.databases.empty() && !request_.name.empty() && session_->summary().damage.empty()) {
      return Error(ErrorCode::kNotFound, "the backup has no database '" + request_.name + "'");
    }
    TRY(session_->run("checking the objects", [&](const RestoreProgress& progress) -> Status {
      verdict_.damage = TRY(session_->reader().check_objects(request_.reads_all, progress));
      return {};
    }));
    const std::string& newest = session_->summary().damage;
    if (!newest.empty() && std::find(verdict_.damage.begin(), verdict_.damage.end(), newest) == verdict_.damage.end()) {
      verdict_.damage.push_back(newest);
    }
    const auto job = [&](size_t index, const RestoreProgress& progress) -> Status {
      Status verified = verify(verdict_.databases[index], stored_[index], progress);
      if (verified.ok() || ends_all_restores(verified.error())) return verified;
      verdict_.databases[index].error = verified.error().message();
      return {};
    };
    TRY(session_->run_each("verifying " + databases_text(sizes_bytes.size()), sizes_bytes, job));
    if (!live_.empty()) report_damage();
    return std::move(verdict_);
  }

 private:
  Status ask_node() {
    const HttpPatience patience = until_interrupted(context_);
    if (TRY(backup_url_of(context_.node, patience)) != request_.backup.url) {
      return Error(ErrorCode::kInvalid, "the node does not upload to this store");
    }
    live_ = TRY(live_positions(context_.node, request_.name));
    unreplicated_ = TRY(unreplicated_files(context_.node, request_.name));
    if (live_.empty()) return {};
    const Status synced = sync_replicated(patience);
    if (!synced.ok() && synced.error().code() == ErrorCode::kCancelled) return synced.error();
    // A replica refuses, and so does a node that this user may only read. The store may then be behind with good right.
    must_have_live_ = synced.ok() || synced.error().code() == ErrorCode::kTimedOut;
    if (!synced.ok() && must_have_live_) why_behind_ = ": " + synced.error().message();
    return {};
  }

  Status sync_replicated(const HttpPatience& patience) {
    BackupSyncRequest sync{.name = request_.name, .time_max = request_.sync_time_max, .check = patience.check};
    if (unreplicated_.empty()) {
      TRY(sync_backup(context_.node, sync));
      return {};
    }
    // A sync of all would wait for those files until its time is over.
    for (const auto& [name, position] : live_) {
      sync.name = name;
      if (!unreplicated_.contains(name)) TRY(sync_backup(context_.node, sync));
    }
    return {};
  }

  void report_damage() {
    std::set<std::string> keys;
    for (const std::string& sentence : verdict_.damage) add_named_objects(sentence, keys);
    for (const VerifiedBackupDatabase& db : verdict_.databases) add_named_objects(db.error, keys);
    for (auto key = keys.begin(); key != keys.end();) {
      BackupSyncRequest sync{
          .name = request_.name, .time_max = {}, .check = until_interrupted(context_).check, .suspects = *key};
      while (++key != keys.end() && sync.suspects.size() < kSuspectsBytesMax) sync.suspects += "," + *key;
      // The node goes on with the repair after the timeout.
      const Result<std::string> told = sync_backup(context_.node, sync);
      if (!told.ok() && told.error().code() != ErrorCode::kTimedOut) {
        verdict_.reported = "the node has not confirmed the report of the damage: " + told.error().message();
        return;
      }
      verdict_.reported = "the node has been told of the damage; 'litefs backup sync' waits for any new snapshots";
    }
  }

  // Answers their sizes.
  std::vector<uint64_t> choose_databases() {
    std::map<std::string, const BackedUpDatabase*> chosen;
    for (const auto& [name, position] : live_) chosen[name] = nullptr;
    for (const auto& [name, why] : unreplicated_) chosen[name] = nullptr;
    for (const BackedUpDatabase& db : session_->summary().databases) {
      if (request_.name.empty() || db.name == request_.name) chosen[db.name] = &db;
    }
    std::vector<uint64_t> sizes_bytes;
    for (const auto& [name, stored] : chosen) {
      verdict_.databases.push_back({.name = name});
      stored_.push_back(stored);
      sizes_bytes.push_back(stored ? stored->size_bytes : 0);
    }
    return sizes_bytes;
  }

  // On the session's threads. `stored` is null for a database that only the node has.
  Status verify(VerifiedBackupDatabase& db, const BackedUpDatabase* stored, const RestoreProgress& progress) {
    if (unreplicated_.contains(db.name)) return Error(ErrorCode::kDiverged, unreplicated_.at(db.name));
    if (!stored || stored->spans.empty()) return lacks(db, "the store has no complete snapshot of it");
    if (stored->spans.back().ends_deleted) {
      db.note = "deleted";
    } else {
      const std::shared_ptr<PastDatabase> state = TRY(session_->reader().open(db.name, {}, without_counting(progress)));
      TRY(session_->restore_state(*state, nullptr, progress));
      db.state = state->info();
      db.note = state->info().caveat;
    }
    const auto live = live_.find(db.name);
    return live == live_.end() ? Status() : compare(db, stored->spans.back().last, live->second, progress);
  }

  Status compare(VerifiedBackupDatabase& db, const Position& stored, const Position& live,
                 const RestoreProgress& progress) {
    if (stored.txid < live.txid) return lacks(db, "the store is behind the node, which is at " + position_text(live));
    if (stored.txid != live.txid || stored.checksum != live.checksum) {
      const RestorePoint point{.txid = live.txid, .checksum = live.checksum};
      const auto state = session_->reader().open(db.name, point, without_counting(progress));
      if (!state.ok()) return state.error().with_context("the store lacks the node's state " + position_text(live));
    }
    db.is_compared = true;
    return {};
  }

  Status lacks(VerifiedBackupDatabase& db, const std::string& what) const {
    if (must_have_live_ && live_.contains(db.name)) return Error(ErrorCode::kDiverged, what + why_behind_);
    db.note = what;
    return {};
  }

  FileSystem& files_;
  const BackupVerifyRequest& request_;
  OperationContext& context_;
  std::map<std::string, Position> live_;
  std::map<std::string, std::string> unreplicated_;
  bool must_have_live_ = false;
  std::string why_behind_;
  TemporaryDirectory temporary_;
  std::unique_ptr<BackupSession> session_;
  std::vector<const BackedUpDatabase*> stored_;  // for each of verdict_.databases
  BackupVerdict verdict_;
};

std::string verified_backup_line(const VerifiedBackupDatabase& db) {
  if (!db.error.empty()) return db.name + ": failed: " + db.error;
  if (!db.state) return db.name + ": " + db.note;
  return db.name + ": ok, " + size_text(db.state->size_bytes()) + ", at " + position_text(db.state->position) + " of " +
         rfc3339_text(db.state->time_ms) + (db.is_compared ? "; matches the node" : "") +
         (db.note.empty() ? "" : "; " + db.note);
}

}  // namespace

bool BackupVerdict::is_ok() const {
  const auto has_failed = [](const VerifiedBackupDatabase& db) { return !db.error.empty(); };
  return damage.empty() && std::none_of(databases.begin(), databases.end(), has_failed);
}

std::string BackupVerdict::text() const {
  std::ostringstream out;
  for (const VerifiedBackupDatabase& db : databases) out << printable(verified_backup_line(db)) << "\n";
  if (databases.empty()) out << "there are no databases\n";
  for (const std::string& sentence : damage) out << "damage: " << printable(sentence) << "\n";
  if (!reported.empty()) out << printable(reported) << "\n";
  if (!not_compared.empty()) out << "not compared with a node: " << printable(not_compared) << "\n";
  return out.str();
}

std::string BackupVerdict::json() const {
  JsonWriter json;
  json.begin_object().key("ok").value(is_ok()).key("damage").begin_array();
  for (const std::string& sentence : damage) json.value(sentence);
  json.end_array().key("databases").begin_array();
  for (const VerifiedBackupDatabase& db : databases) {
    json.begin_object().key("name").value(db.name).key("ok").value(db.error.empty()).key("position");
    db.state ? json.value(position_text(db.state->position)) : json.null();
    json.key("checked_bytes").value(db.state ? db.state->size_bytes() : 0).key("matches_node").value(db.is_compared);
    json.key("note").value(db.note).key("error").value(db.error).end_object();
  }
  return json.end_array().key("not_compared").value(not_compared).end_object().take();
}

Result<BackupVerdict> verify_backup(FileSystem& files, const BackupVerifyRequest& request, OperationContext& context) {
  return BackupVerification(files, request, context).run();
}

}  // namespace litefs
