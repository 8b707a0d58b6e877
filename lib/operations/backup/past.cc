#include "operations/backup/past.h"

#include <set>

#include "backup/bootstrap/file_match.h"
#include "backup/read/chain.h"
#include "base/text.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "db/state/paths.h"
#include "history/mistake_reader.h"
#include "operations/backup/backup_session.h"
#include "operations/client/temporary_directory.h"
#include "operations/transfer/import.h"
#include "web/answers.h"

namespace litefs {
namespace {

// What an operation works with while its backup is open.
struct OpenPast {
  OperationContext& context;
  BackupSession& session;
  rows::PastRange range;

  Status read(const std::function<Status()>& task) {
    return session.run("reading the history", [&](const RestoreProgress& progress) {
      range.progress = progress;
      return task();
    });
  }
};

Status check_may_undo(const PastRequest& request, OperationContext& context) {
  if (const std::string primary = TRY(primary_url_of(context.node)); !primary.empty())
    return Error(ErrorCode::kReadOnly, "run this on the primary, " + primary);
  if (TRY(backup_url_of(context.node, until_interrupted(context))) == request.backup.url) return {};
  return Error(ErrorCode::kInvalid, request.backup.url + " is not this node's backup; -sql prints the statements");
}

Status upload_last_commits(const PastRequest& request, OperationContext& context) {
  const Result<std::string> primary = primary_url_of(context.node);
  if (!primary.ok() || !primary.value().empty()) return {};
  const Result<std::string> synced = sync_backup(
      context.node, {.name = request.name, .time_max = request.store_wait, .check = until_interrupted(context).check});
  if (synced.ok() || synced.error().code() == ErrorCode::kNotFound) return {};
  if (synced.error().code() == ErrorCode::kCancelled) return synced.error();
  context.warn("the backup may lack the last commits: " + printable(synced.error().message()));
  return {};
}

// A replica cannot hasten the upload, so it waits until the backup has the commits that it shows.
Status await_last_commits(const PastRequest& request, OperationContext& context, BackupSession& session) {
  constexpr std::chrono::milliseconds kLookEvery{250};
  const Result<std::string> primary = primary_url_of(context.node);
  if (!primary.ok() || primary.value().empty() || request.until.txid || request.until.time_ms) return {};
  const Result<std::map<std::string, Position>> live = live_positions(context.node, request.name);
  if (!live.ok() || live.value().empty()) return {};
  const auto deadline = std::chrono::steady_clock::now() + request.store_wait;
  for (;;) {
    const std::shared_ptr<const BackupChain> chain = session.reader().chain();
    const auto found = chain->catalog.databases.find(request.name);
    if (found != chain->catalog.databases.end() && !found->second.timelines.empty() &&
        found->second.timelines.back().last().txid >= live.value().begin()->second.txid)
      return {};
    if (std::chrono::steady_clock::now() >= deadline) break;
    TRY(context.wait(kLookEvery));
    TRY(session.refresh());
  }
  context.warn("the backup lacks the last commits; on the primary, this command uploads them first");
  return {};
}

Status with_open_past(FileSystem& files, const PastRequest& request, OperationContext& context,
                      const std::function<Status(OpenPast&)>& work) {
  TRY(check_database_name(request.name));
  if (request.asks_node) TRY(upload_last_commits(request, context));
  TemporaryDirectory scratch;
  const std::string directory = TRY(scratch.make("history"));
  const std::unique_ptr<BackupSession> session = TRY(BackupSession::open(files, request.backup, directory, context));
  if (request.asks_node) TRY(await_last_commits(request, context, *session));
  std::set<std::string> warnings;
  const auto warn = [&](const std::string& what) { warnings.insert(what); };
  OpenPast past{
      context,
      *session,
      {files, session->reader(), directory, {}, request.name, request.since, request.until, request.tables, warn}};
  Status done = work(past);
  for (const std::string& what : warnings) context.warn(printable(what));
  return done;
}

// Has the node upload what it has committed, and reads that. Answers the position that the database had at the start.
// `is_locked`: applications wait meanwhile, so the reading too must end within `time_max`.
Result<Position> read_latest_writes(OpenPast& past, rows::MistakeReader& later, std::chrono::milliseconds time_max,
                                    bool is_locked) {
  const rows::PastRange& range = past.range;
  NodeClient& node = past.context.node;
  const Position live = TRY(parse_txid_or_position(TRY(node.run(op::CapturePosition{range.name}))));
  if (later.has_reached(live)) return live;
  const Status read = [&]() -> Status {
    using Time = std::chrono::steady_clock;
    const Time::time_point deadline = is_locked ? Time::now() + time_max : Time::time_point::max();
    TRY(sync_backup(node, {range.name, live.txid, time_max, until_interrupted(past.context).check}));
    const auto read_on = [&](const RestoreProgress& progress) -> Status {
      TRY(range.reader.refresh());
      return later.read_on(progress);
    };
    TRY(past.session.run("reading the latest writes", read_on, deadline));
    if (!is_locked || later.has_reached(live)) return {};
    return Error(ErrorCode::kUnavailable, "the backup does not end with the database's last transaction");
  }();
  if (read.ok()) return live;
  if (read.error().code() == ErrorCode::kUnsupported) return read.error();
  return read.error().with_context("the latest writes cannot be checked, so nothing was changed");
}

// A database's first transaction holds the whole file. If that was among the application's files before, the rows that
// the transaction has replaced are only there.
Status check_not_first_write(OpenPast& past, TxId first) {
  const std::string& name = past.range.name;
  const BackedUpDatabase* const database = find_database(past.session.summary(), name);
  if (!database) return {};
  for (const RestorableSpan& span : database->spans) {
    // The backup of a large file begins with a snapshot, which may have later transactions too.
    const bool is_first_write = span.begin == RestorableSpan::Begin::kCreated
                                    ? span.first.txid == first
                                    : span.begin == RestorableSpan::Begin::kSnapshot && first.value == 1;
    if (!is_first_write) continue;
    const int64_t before_ms = span.first_ms - 1;
    const auto state = past.session.open_state(name, {.time_ms = before_ms}, past.range.progress);
    if (!state.ok() || state.value()->info().position.txid.value != 0) continue;
    return Error(ErrorCode::kUnsupported,
                 "that transaction has made a database of a stored file, and cannot be undone. Nothing was changed. "
                 "This brings the file back, without any later write: litefs restore -time " +
                     rfc3339_text(before_ms) + " -into-cluster " + (name.starts_with('-') ? "-- " : "") +
                     shell_word(name));
  }
  return {};
}

Status apply_undo(OpenPast& past, rows::MistakeReader& reader, rows::Mistake& mistake, rows::UndoSettings settings,
                  std::chrono::milliseconds store_wait, rows::UndoReport& report) {
  // This leaves little to read under the lock. It also fails for a database that is gone, which must not be created.
  TRY(read_latest_writes(past, reader, store_wait, false));
  settings.pause = [&](std::chrono::milliseconds time) { return past.context.wait(time); };
  settings.locked = [&]() -> Status {
    // While the undo holds the lock, the next TXID is its own.
    report.txid = TxId{TRY(read_latest_writes(past, reader, store_wait, true)).txid.value + 1};
    return {};
  };
  const auto write = [&](ImportDestination& destination) -> Status {
    std::unique_ptr<SqliteConnection> connection = TRY(destination.connect());
    report.outcome = TRY(rows::undo_mistake(*connection, mistake, settings));
    if (!report.outcome.is_committed) connection.reset();
    const Result<std::string> confirmed = report.outcome.is_refused ? std::string() : destination.position();
    return confirmed.ok() ? Status()
                          : confirmed.error().with_context("a failover may lose the undo; repeating it is safe");
  };
  return write_as_application(past.range.files, report.database, past.context, write);
}

}  // namespace

Status read_past(FileSystem& files, const PastRequest& request, OperationContext& context, const ReadPast& read) {
  return with_open_past(files, request, context,
                        [&](OpenPast& past) { return past.read([&] { return read(past.range); }); });
}

Result<rows::UndoReport> undo_transactions(FileSystem& files, const PastRequest& request, const UndoRequest& how,
                                           OperationContext& context) {
  if (!how.is_trial) TRY(check_may_undo(request, context));
  rows::UndoReport report{.database = request.name, .is_trial = how.is_trial};
  TRY(with_open_past(files, request, context, [&](OpenPast& past) -> Status {
    rows::Mistake mistake;
    rows::MistakeReader reader(past.range, request.mistakes, mistake);
    TRY(past.read([&]() -> Status {
      TRY(check_not_first_write(past, request.mistakes.front().first));
      TRY(reader.read_on(past.range.progress));
      if (!how.is_trial) return {};
      reader.end_reading();
      report.outcome =
          TRY(rows::try_undo(past.range, mistake, {.skips_conflicts = how.skips_conflicts, .script = how.script}));
      return {};
    }));
    if (how.is_trial) return {};
    return apply_undo(past, reader, mistake, {true, how.skips_conflicts, how.wait}, request.store_wait, report);
  }));
  return report;
}

Status write_undo_sql(FileSystem& files, const PastRequest& request, OperationContext& context, std::ostream& out) {
  const UndoRequest how{.is_trial = true, .skips_conflicts = true, .script = &out};
  const rows::UndoReport report = TRY(undo_transactions(files, request, how, context));
  return report.outcome.is_refused ? Error(ErrorCode::kDiverged, without_blanks(report.text())) : Status();
}

}  // namespace litefs
