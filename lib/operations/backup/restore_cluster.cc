#include "operations/backup/restore_cluster.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <sstream>

#include "backup/bootstrap/local_data.h"
#include "base/error_cause.h"
#include "base/file_choice.h"
#include "base/mutex.h"
#include "base/text.h"
#include "base/text_table.h"
#include "env/data_layout.h"
#include "operations/backup/node_backup.h"
#include "operations/backup/restore_target.h"
#include "operations/transfer/http_transfer.h"
#include "operations/transfer/reimport.h"
#include "web/answers.h"

namespace litefs {
namespace {

// Of SQLite's header. An import always changes it.
constexpr uint64_t kSchemaCookieOffset = 40;

struct SchemaAtTransaction {
  Position position;
  std::array<uint8_t, 4> cookie{};
};

Result<SchemaAtTransaction> schema_at(BackupReader& reader, const std::string& name, TxId txid,
                                      const RestoreProgress& progress) {
  const std::shared_ptr<PastDatabase> state = TRY(reader.open(name, {.txid = txid}, progress));
  SchemaAtTransaction schema{.position = state->info().position};
  TRY(state->read(kSchemaCookieOffset, schema.cookie));
  return schema;
}

// Applications may commit between the two looks at the position, before the import and after it. The import is the
// first of those transactions that changes the schema's cookie, or else follows that one.
Result<Position> last_before_import(BackupReader& reader, const std::string& name, TxId before, TxId after,
                                    const RestoreProgress& progress) {
  SchemaAtTransaction last = TRY(schema_at(reader, name, before, progress));
  while (last.position.txid.value + 1 < after.value) {
    const TxId middle{last.position.txid.value + (after.value - last.position.txid.value) / 2};
    const SchemaAtTransaction found = TRY(schema_at(reader, name, middle, progress));
    if (found.cookie == last.cookie) {
      last = found;
    } else {
      after = middle;
    }
  }
  return last.position;
}

// The end of a command line.
std::string last_word_of(const std::string& name) { return (name.starts_with('-') ? " -- " : " ") + shell_word(name); }

class ClusterRestore {
 public:
  ClusterRestore(FileSystem& files, const ClusterRestoreRequest& request, OperationContext& context)
      : files_(files), request_(request), context_(context) {}

  Result<RestoreReport> run() {
    TRY(look_at_node());
    TRY(secure_present_state());
    directory_ = TRY(temporary_.make("restore"));
    session_ = TRY(BackupSession::open(files_, request_.restore.backup, directory_, context_));
    const auto take = [this](size_t number, PastDatabase& state, RestoredDatabase& entry,
                             const RestoreProgress& progress) { return stage(number, state, entry, progress); };
    FetchedStates fetched = TRY(fetch_states(*session_, before_deletion(request_.restore), take));
    report_ = std::move(fetched.report);
    const std::vector<RestoredDatabase> staged = std::exchange(report_.restored, {});
    TRY(find_present_files(staged));
    for (size_t i = 0; i < staged.size(); ++i) {
      const Status imported = is_interrupted_ ? Error(ErrorCode::kCancelled, "interrupted")
                                              : import_one(staged_path(fetched.numbers[i]), staged[i]);
      if (imported.ok()) continue;
      is_interrupted_ = is_interrupted_ || imported.error().code() == ErrorCode::kCancelled;
      report_.failed.push_back({staged[i].name, imported.error()});
    }
    find_ways_back();
    if (request_.restore.name.empty()) name_later_databases();
    return std::move(report_);
  }

 private:
  Status look_at_node() {
    if (const std::string primary = TRY(primary_url_of(context_.node)); !primary.empty()) {
      return Error(ErrorCode::kReadOnly, "the node is a replica; run this on the primary, or with -url " + primary);
    }
    node_store_ = TRY(backup_url_of(context_.node, until_interrupted(context_)));
    live_ = TRY(live_positions(context_.node, request_.restore.name));
    if (context_.node.is_remote()) return {};
    databases_dir_ = TRY(find_databases_directory(files_, context_.node));
    return {};
  }

  // An import that has failed may have deleted the database first. With --force its last state comes back.
  RestoreRequest before_deletion(RestoreRequest restore) const {
    if (!restore.force || restore.point.time_ms || restore.point.txid) return restore;
    for (const BackedUpDatabase& db : session_->summary().databases) {
      if (db.name != restore.name || db.spans.empty() || !db.spans.back().ends_deleted) continue;
      for (const RestorableSpan& span : db.spans) {
        const TxId last{span.last.txid.value - (span.ends_deleted ? 1 : 0)};
        if (last >= span.first.txid) restore.point.txid = last;
      }
    }
    return restore;
  }

  Status sync() {
    if (node_store_.empty()) return Error(ErrorCode::kUnavailable, "the node has no backup");
    const bool is_named = live_.contains(request_.restore.name);
    TRY(sync_backup(context_.node, {.name = is_named ? request_.restore.name : "",
                                    .time_max = request_.wait,
                                    .check = until_interrupted(context_).check}));
    return {};
  }

  Status secure_present_state() {
    Status synced = sync();
    is_present_stored_ = synced.ok();
    if (synced.ok() || synced.error().code() == ErrorCode::kCancelled) return synced;
    if (request_.restore.force || live_.empty()) return {};
    return Error(synced.error().code(), "the present state is not in a store, so the restore could not be undone: " +
                                            synced.error().message() +
                                            ". Nothing was changed; -force goes on. 'litefs export' saves a database "
                                            "that is neither stopped nor damaged");
  }

  // For a name that is no database of the node. Of another machine's files, only its store tells.
  Result<bool> may_be_file(const std::string& name) {
    if (!context_.node.is_remote()) {
      const Result<FileInfo> file = files_.info(database_path(context_.node.data_dir(), name));
      return file.ok() ? file.value().size_bytes != 0 : file.error().code() != ErrorCode::kNotFound;
    }
    if (TRY(live_positions(context_.node, kArchiveName)).empty()) return false;
    if (!is_present_stored_ || node_store_ != request_.restore.backup.url) return true;
    bool is_absent = false;
    TRY(session_->run("looking among the present files", [&](const RestoreProgress& progress) {
      const Result<std::shared_ptr<PastDatabase>> state = session_->open_state(name, {}, progress);
      is_absent = !state.ok() && state.error().code() == ErrorCode::kNotFound;
      return Status();
    }));
    return !is_absent;
  }

  // Such a file has no position to go back to, and the import makes a database of it.
  Status find_present_files(const std::vector<RestoredDatabase>& staged) {
    const std::map<std::string, Position> live = TRY(live_positions(context_.node, request_.restore.name));
    for (const RestoredDatabase& db : staged) {
      if (live.contains(db.name) || !TRY(may_be_file(db.name))) continue;
      present_files_.insert(db.name);
      if (request_.restore.force) continue;
      return Error(ErrorCode::kExists,
                   printable(db.name) + (context_.node.is_remote() ? " may be" : " is") +
                       " a file that has not become a database, so the restore could not be undone. Nothing was "
                       "changed; -force replaces it. 'litefs files restore' fetches a version of a stored file");
    }
    return {};
  }

  std::string staged_path(size_t number) const { return directory_ + "/" + std::to_string(number) + ".db"; }

  // A position says what the pages should be. Only the node's socket can have them verified.
  bool is_sound(const std::string& name, const RestoreProgress& progress) {
    if (context_.node.is_remote()) return false;
    MutexLock turn(verifying_);
    if (!context_.node.run(op::CheckImport{name}).ok()) return false;  // a verification would wait for it
    std::string lines;
    const auto go_on = [&] { return progress(0, 0); };
    const auto take = [&](ByteView bytes) {
      lines.append(bytes.begin(), bytes.end());
      return go_on();
    };
    if (!context_.node.receive(op::VerifyLocally{name}, take, go_on).ok()) return false;
    std::istringstream in(lines);
    for (std::string line; std::getline(in, line);) {
      if (Json::parse(line)["ok"].is_true()) return true;
    }
    return false;
  }

  // On the session's threads.
  Status stage(size_t number, PastDatabase& state, RestoredDatabase& entry, const RestoreProgress& progress) {
    const auto live = live_.find(entry.name);
    entry.is_unchanged = live != live_.end() && live->second.checksum == state.info().position.checksum &&
                         is_sound(entry.name, without_counting(progress));
    if (entry.is_unchanged) {
      entry.new_position = position_text(live->second);
      return {};
    }
    const std::unique_ptr<File> file = TRY(files_.open(staged_path(number), OpenMode::kCreateNew));
    return session_->restore_state(state, file.get(), progress);
  }

  Status import_one(const std::string& path, RestoredDatabase entry) {
    if (!entry.is_unchanged) {
      TRY(context_.check_interrupted());
      // The node may still be writing this file, or its folder, out of the restored archive. A sync waits for that.
      if (entry.was_dormant() && std::exchange(are_files_on_their_way_, false)) static_cast<void>(sync().ok());
      const std::map<std::string, Position> before = TRY(live_positions(context_.node, entry.name));
      ImportRequest import{
          .file = path, .name = entry.name, .wait = request_.wait, .checksum = entry.state.position.checksum};
      if (is_present_stored_) import.stay.reset();  // the backup is the way back
      if (entry.name == kArchiveName) {
        TRY(keep_cursors(path, !before.empty()));
        import.checksum = TRY(read_file_content(files_, path)).checksum;
      }
      const bool is_missing =
          !databases_dir_.path.empty() && !files_.info(database_path(context_.node.data_dir(), entry.name)).ok();
      const Status imported =
          before.empty() || is_missing ? import_new(import, entry.state.permissions) : import_file(import);
      static_cast<void>(files_.remove(path).ok());
      if (!imported.ok() && imported.error().cause() != ErrorCause::kImported) return imported;
      if (entry.name == kArchiveName) are_files_on_their_way_ = is_present_stored_;
      entry.new_position =
          imported.ok() ? context_.transferred.back().position : note_unconfirmed(entry.name, imported.error());
      before_.insert(before.begin(), before.end());
    }
    report_.restored.push_back(std::move(entry));
    return {};
  }

  // The database is restored and needs its way back, but the command fails. Answers its position; empty: it is unknown.
  std::string note_unconfirmed(const std::string& name, const Error& error) {
    report_.error += (report_.error.empty() ? "" : "; ") + error.message();
    const Result<std::map<std::string, Position>> now = live_positions(context_.node, name);
    return now.ok() && now.value().contains(name) ? position_text(now.value().at(name)) : "";
  }

  // Just before the import, as a sender may have gone on during the download. Damaged files may be the reason for the
  // restore, so it goes on if the present ones cannot be read.
  Status keep_cursors(const std::string& path, bool has_archive) {
    OperationContext::PresentFiles present;
    const std::string& data_dir = context_.node.data_dir();
    const bool is_local = has_archive && !databases_dir_.path.empty();
    if (is_local) {
      present.path = has_archive_apart(data_dir) ? database_path(data_dir, kArchiveName)
                                                 : databases_dir_.path + "/" + kArchiveName;
    }
    const bool is_stored = has_archive && !is_local && is_present_stored_ && node_store_ == request_.restore.backup.url;
    if (is_stored) {
      TRY(sync());
      TRY(session_->refresh());
    }
    Status kept = session_->run("looking for cursors", [&](const RestoreProgress& progress) -> Status {
      if (is_stored) present.state = TRY(session_->open_state(kArchiveName, {}, progress));
      for (const std::string& said : TRY(context_.keep_cursors(present, path))) report_.warnings.push_back(said);
      return {};
    });
    if (kept.ok() || kept.error().code() == ErrorCode::kCancelled) return kept;
    report_.warnings.push_back("any cursor of 'litefs changes' goes back with the files: " + kept.error().message());
    return {};
  }

  Status import_file(const ImportRequest& import) {
    TRY(context_.node.is_remote() ? upload_database(files_, import, context_)
                                  : import_database(files_, import, context_));
    return {};
  }

  Status import_new(const ImportRequest& import, const std::optional<Permissions>& permissions) {
    const mode_t mode = permissions ? permissions->mode : kImportedMode;
    if (databases_dir_.path.empty()) {
      TRY(import_file(import));
      if ((kImportedMode & ~mode & 077) != 0) {
        report_.warnings.push_back(import.name + " has the permissions of a new file, but was private: run chmod");
      }
      return {};
    }
    std::string warning = TRY(reimport_database(files_, import, databases_dir_, permissions, context_));
    if (!warning.empty()) report_.warnings.push_back(std::move(warning));
    return {};
  }

  // The databases are restored by now, so whatever fails here is only a warning.
  void find_ways_back() {
    const bool reads_node_store = node_store_ == request_.restore.backup.url;
    Status can_search = Error(ErrorCode::kUnavailable, "the node's store was not read");
    if (is_present_stored_ && !is_interrupted_ && !before_.empty()) {
      const Status synced = sync();
      if (!synced.ok()) report_.warnings.push_back("the restore is not in the store yet: " + synced.error().message());
      if (synced.ok() && reads_node_store) can_search = session_->refresh();
    }
    // Without -from, the command takes the node's store.
    const std::string flags = request_.node_flags + (reads_node_store ? request_.store_flags : "");
    for (RestoredDatabase& db : report_.restored) {
      if (db.is_unchanged) continue;
      const std::string name = last_word_of(db.name);
      const auto before = before_.find(db.name);
      if (before == before_.end()) {
        if (present_files_.contains(db.name)) continue;
        db.undo = context_.node.is_remote() ? "litefs delete" + name + "  # on the primary"
                                            : "litefs delete" + request_.node_flags + name;
      } else if (is_present_stored_) {
        const Position last = position_to_go_back_to(db, before->second, &can_search);
        db.undo = "litefs restore" + flags + " -txid " + position_text(last) + " -into-cluster";
        db.undo += name;
        db.way_back = last;
      }
    }
  }

  Position position_to_go_back_to(const RestoredDatabase& db, const Position& before, Status* can_search) {
    const Result<Position> after = parse_txid_or_position(db.new_position);
    if (!after.ok() || after.value().txid.value <= before.txid.value + 1) return before;
    Position last = before;
    const auto search = [&](const RestoreProgress& progress) -> Status {
      last = TRY(last_before_import(session_->reader(), db.name, before.txid, after.value().txid, progress));
      return {};
    };
    if (can_search->ok()) *can_search = session_->run("finding the last transaction before the restore", search);
    if (!can_search->ok()) {
      report_.warnings.push_back(db.name + " was written during the restore, and the command that undoes it may " +
                                 "leave out some of those transactions: " + can_search->error().message());
    }
    return last;
  }

  void name_later_databases() {
    bool has_any = false;
    for (const std::string& name : report_.left_out) {
      if (!live_.contains(name)) continue;
      std::string warning = name + " did not exist then, and stays as it is";
      if (name != kArchiveName) {
        warning += "; to remove it: litefs delete" + request_.node_flags + last_word_of(name);
        has_any = true;
      }
      report_.warnings.push_back(std::move(warning));
    }
    if (!has_any) return;
    report_.warnings.emplace_back(
        "the application may give the id or the name of a later database out again, and its new owner would read "
        "the former one's rows. Remove such databases before you let clients in");
  }

  FileSystem& files_;
  const ClusterRestoreRequest& request_;
  OperationContext& context_;
  std::string node_store_;                  // its URL; empty: there is none
  SharedDirectory databases_dir_;           // where applications open them; empty: it is out of reach
  std::map<std::string, Position> live_;    // when the command began
  std::map<std::string, Position> before_;  // just before their import
  std::set<std::string> present_files_;     // that were no databases, and that -force has replaced
  bool is_present_stored_ = false;
  bool are_files_on_their_way_ = false;
  bool is_interrupted_ = false;
  Mutex verifying_;  // the node's client is for one thread at a time
  TemporaryDirectory temporary_;
  std::string directory_;
  std::unique_ptr<BackupSession> session_;
  RestoreReport report_;
};

}  // namespace

Result<RestoreReport> restore_into_cluster(FileSystem& files, const ClusterRestoreRequest& request,
                                           OperationContext& context) {
  return ClusterRestore(files, request, context).run();
}

}  // namespace litefs
