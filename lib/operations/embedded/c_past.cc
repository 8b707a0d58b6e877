// The functions of litefs/operations.h that read the backup.
#include <algorithm>
#include <sstream>

#include "config/backup_keys.h"
#include "embed/c_api.h"
#include "history/diff.h"
#include "history/history.h"
#include "operations/backup/backup_verify.h"
#include "operations/backup/past.h"
#include "operations/backup/restore_cluster.h"
#include "operations/embedded/c_call.h"

namespace litefs {
namespace {

Result<BackupOptions> own_backup(LibraryContext& operation) {
  const BackupOptions& backup = operation.access().options().backup;
  if (!backup.is_on()) return Error(ErrorCode::kUnsupported, "no backup is configured (backup.url)");
  return backup;
}

Result<RestorePoint> point_of(const litefs_moment& moment, const std::string& member) {
  if (moment.txid != 0 && moment.time_ms != 0)
    return Error(ErrorCode::kInvalid, member + " has both a TXID and a time");
  if (moment.txid == 0 && moment.checksum != 0)
    return Error(ErrorCode::kInvalid, member + " has a checksum, but no TXID");
  RestorePoint point;
  if (moment.txid != 0) point.txid = TxId{moment.txid};
  if (moment.checksum != 0) point.checksum = Checksum{moment.checksum};
  if (moment.time_ms != 0) point.time_ms = moment.time_ms;
  return point;
}

// A time in the wrong unit must not pass for "now".
Result<RestorePoint> past_point_of(const litefs_moment& moment, const std::string& member) {
  if (moment.time_ms > system_clock()->wall_ms()) return Error(ErrorCode::kInvalid, member + " is in the future");
  return point_of(moment, member);
}

Result<PastRequest> request_for(LibraryContext& operation, const char* database, const char* const* tables) {
  PastRequest request{.tables = strings_of(tables)};
  if (tables != nullptr && request.tables.empty()) return Error(ErrorCode::kInvalid, "tables is empty; NULL means all");
  request.name = TRY(required_database(database));
  request.backup = TRY(own_backup(operation));
  request.store_wait = std::max(operation.settings().wait, kUndoStoreWaitMin);
  TRY(LibraryContext::check_sqlite());
  return request;
}

Status read_range(LibraryContext& operation, const litefs_range* range, const ReadPast& read) {
  TRY(check_sized(range, "range"));
  PastRequest request = TRY(request_for(operation, range->database, range->tables));
  request.since = TRY(past_point_of(range->since, "since"));
  request.until = TRY(point_of(range->until, "until"));
  const RestorePoint& until = request.until;
  if ((until.txid && request.since.txid > until.txid) || (until.time_ms && request.since.time_ms > until.time_ms))
    return Error(ErrorCode::kInvalid, "since is after until");
  return read_past(operation.files(), request, operation, read);
}

Status tell_history(const rows::PastRange& range, litefs_past_transaction_function each, void* context) {
  ListEnd end;
  return end.result(rows::list_history(range, [&](const rows::PastTransaction& one, const rows::ChangeCounts& all) {
    std::vector<litefs_table_counts> tables;
    for (const auto& [table, counts] : all) {
      tables.push_back({table.c_str(), counts.inserted, counts.updated, counts.deleted, counts.schema.c_str(),
                        counts.is_unreadable ? 1 : 0});
    }
    const litefs_past_transaction out{sizeof out,    c_position(one.position),
                                      one.time_ms,   one.is_gap ? 1 : 0,
                                      tables.data(), static_cast<unsigned>(tables.size())};
    return end.after(each(context, &out));
  }));
}

std::vector<litefs_cell> cells_of(const rows::Row* row) {
  using Type = rows::Value::Type;
  std::vector<litefs_cell> cells;
  if (row == nullptr) return cells;
  for (const rows::Value& value : *row) {
    litefs_cell cell{kNullCell, 0, 0, value.bytes.c_str(), value.bytes.size()};
    if (value.type == Type::kInteger) cell = {kIntegerCell, value.number, 0, "", 0};
    if (value.type == Type::kReal) cell = {kRealCell, 0, value.as_real(), "", 0};
    if (value.type == Type::kText) cell.type = kTextCell;
    if (value.type == Type::kBlob) cell.type = kBlobCell;
    cells.push_back(cell);
  }
  return cells;
}

Status tell_diff(const rows::PastRange& range, litefs_difference_function each, void* context) {
  ListEnd end;
  return end.result(rows::list_diff(range, [&](const rows::RowChange& row) -> Status {
    std::vector<const char*> columns;
    for (const rows::Column& column : row.table.columns()) columns.push_back(column.name.c_str());
    for (const rows::Row* version : {row.before, row.after}) {
      if (version == nullptr) continue;
      if (version->size() != columns.size() ||
          std::ranges::count(*version, rows::Value::Type::kOmitted, &rows::Value::type) != 0)
        return Error(ErrorCode::kUnsupported, "a row of " + row.table.name() + " cannot be read whole");
    }
    const std::vector<litefs_cell> before = cells_of(row.before);
    const std::vector<litefs_cell> after = cells_of(row.after);
    const litefs_difference out{sizeof out,
                                row.table.name().c_str(),
                                row.rowid,
                                static_cast<unsigned>(columns.size()),
                                columns.data(),
                                row.before ? before.data() : nullptr,
                                row.after ? after.data() : nullptr};
    return end.after(each(context, &out));
  }));
}

Result<PastRequest> request_to_undo(LibraryContext& operation, const litefs_undo_request* given) {
  TRY(check_sized(given, "request"));
  const uint64_t last = given->last_txid == 0 ? given->first_txid : given->last_txid;
  if (given->first_txid == 0 || given->first_txid > last)
    return Error(ErrorCode::kInvalid, "first_txid and last_txid name no transaction");
  PastRequest request = TRY(request_for(operation, given->database, given->tables));
  const RestorePoint end = TRY(point_of({last, given->last_checksum, 0}, "last_txid"));
  request.mistakes = {{TxId{given->first_txid}, end}};
  return request;
}

Status tell_undone(const rows::UndoReport& report, litefs_undone_function take, void* context) {
  const rows::UndoOutcome& outcome = report.outcome;
  std::vector<litefs_undone_table> tables;
  tables.reserve(outcome.tables.size());
  for (const rows::UndoOutcome::Table& one : outcome.tables)
    tables.push_back({one.name.c_str(), one.is_created ? 1 : 0, one.restored, one.reverted, one.removed});
  std::vector<litefs_conflict> conflicts;
  conflicts.reserve(outcome.conflicts.size());
  for (const rows::UndoOutcome::Conflict& one : outcome.conflicts)
    conflicts.push_back({one.table.c_str(), one.key.c_str(), one.why.c_str()});
  const litefs_undone out{sizeof out,
                          outcome.is_committed ? report.txid.value : 0,
                          tables.data(),
                          static_cast<unsigned>(tables.size()),
                          conflicts.data(),
                          static_cast<unsigned>(conflicts.size()),
                          outcome.conflict_count,
                          outcome.already_undone};
  if (take != nullptr) take(context, &out);
  if (!outcome.is_refused) return {};
  const rows::UndoOutcome::Conflict& first = outcome.conflicts.at(0);
  return Error(ErrorCode::kDiverged, "nothing was changed, as conflicts are in the way. The first of " +
                                         std::to_string(outcome.conflict_count) + " is " + first.table +
                                         (first.key.empty() ? "" : ":") + first.key + ": " + first.why);
}

// The node's keys and credentials are for its own store alone.
Result<BackupOptions> store_to_restore(LibraryContext& operation, const litefs_restore_request& given) {
  BackupOptions backup = given.from_url == nullptr ? TRY(own_backup(operation)) : operation.access().options().backup;
  if (given.from_url != nullptr) {
    const Result<std::string> url = parse_backup_url(given.from_url);
    if (!url.ok()) return url.error().with_context("from_url");
    if (url.value() != backup.url) backup = {.url = url.value()};
  }
  if (given.key_file != nullptr) {
    backup.keys.clear();
    backup.key_file = TRY(required_path(given.key_file, "key_file"));
  }
  return backup;
}

Result<RestoreRequest> request_to_restore(LibraryContext& operation, const litefs_restore_request* given) {
  TRY(check_sized(given, "request"));
  RestoreRequest request{.force = given->force != 0};
  request.name = TRY(database_or_all(given->database));
  request.point = TRY(past_point_of(given->at, "at"));
  if (request.name.empty() && request.point.txid)
    return Error(ErrorCode::kInvalid, "a TXID is of one database; all databases take a time");
  request.backup = TRY(store_to_restore(operation, *given));
  return request;
}

Status tell_restored(LibraryContext& operation, const RestoreReport& report, litefs_restored_function each,
                     void* context) {
  for (const std::string& warning : report.warnings) operation.warn(warning);
  bool tells = each != nullptr;
  for (const RestoredDatabase& db : report.restored) {
    const Position back = db.way_back.value_or(Position());
    const litefs_restored out{sizeof out,
                              db.name.c_str(),
                              LITEFS_OK,
                              db.state.caveat.c_str(),
                              c_position(db.state.position),
                              db.state.time_ms,
                              db.state.size_bytes(),
                              db.file.c_str(),
                              db.is_unchanged ? 1 : 0,
                              c_position(db.new_position),
                              {back.txid.value, back.checksum.value, 0}};
    if (!db.state.caveat.empty()) operation.warn(db.name + ": " + db.state.caveat);
    tells = tells && each(context, &out) == 0;
  }
  for (const RestoreFailure& failure : report.failed) {
    const bool is_interrupted = failure.error.code() == ErrorCode::kCancelled;
    auto out = sized_result<litefs_restored>();
    out.database = failure.name.c_str();
    out.result = c_result_of((is_interrupted ? operation.explained(failure.error) : failure.error).code());
    out.detail = failure.error.message().c_str();
    out.file = "";
    tells = tells && each(context, &out) == 0;
  }
  if (!report.failed.empty()) return report.failed[0].error.with_context(report.failed[0].name + " is not restored");
  return report.error.empty() ? Status() : Error(ErrorCode::kIo, report.error);
}

Status tell_spans(const BackupSummary& summary, litefs_span_function each, void* context) {
  bool tells = true;
  for (const BackedUpDatabase& db : summary.databases) {
    for (const RestorableSpan& span : db.spans) {
      const litefs_span out{sizeof out,    db.name.c_str(), c_position(span.first),   c_position(span.last),
                            span.first_ms, span.last_ms,    span.ends_deleted ? 1 : 0};
      tells = tells && each(context, &out) == 0;
    }
  }
  return summary.damage.empty() ? Status()
                                : Error(ErrorCode::kCorrupt, "later moments cannot be read: " + summary.damage);
}

Status tell_verdict(LibraryContext& operation, const BackupVerdict& verdict, litefs_verified_function each,
                    void* context) {
  for (const std::string& sentence : verdict.damage) operation.warn("damage: " + sentence);
  if (!verdict.not_compared.empty()) operation.warn("not compared with the node: " + verdict.not_compared);
  std::string fault = verdict.damage.empty() ? "" : verdict.damage[0];
  bool tells = each != nullptr;
  for (const VerifiedBackupDatabase& db : verdict.databases) {
    const PastDatabase::Info state = db.state.value_or(PastDatabase::Info());
    const litefs_verified out{sizeof out,
                              db.name.c_str(),
                              db.error.empty() ? 1 : 0,
                              c_position(state.position),
                              state.size_bytes(),
                              (db.error.empty() ? db.note : db.error).c_str()};
    tells = tells && each(context, &out) == 0;
    if (fault.empty() && !db.error.empty()) fault = db.name + ": " + db.error;
  }
  return verdict.is_ok() ? Status() : Error(ErrorCode::kCorrupt, fault);
}

}  // namespace

}  // namespace litefs

// Within the namespace, g++ would take them for other functions than the header's, and not export them.
using namespace litefs;  // NOLINT(*-using-namespace)

extern "C" {

int litefs_history(litefs_node* node, const litefs_range* range, litefs_past_transaction_function each, void* context,
                   const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    return read_range(operation, range, [&](const rows::PastRange& past) { return tell_history(past, each, context); });
  });
}

int litefs_diff(litefs_node* node, const litefs_range* range, litefs_difference_function each, void* context,
                const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    return read_range(operation, range, [&](const rows::PastRange& past) { return tell_diff(past, each, context); });
  });
}

int litefs_diff_sql(litefs_node* node, const litefs_range* range, char** sql, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    std::ostringstream out;
    out.imbue(std::locale::classic());  // the application's may group digits
    TRY(read_range(operation, range,
                   [&](const rows::PastRange& past) { return rows::show_diff(past, rows::DiffFormat::kSql, out); }));
    return hand_out_text(out.str(), sql);
  });
}

int litefs_undo(litefs_node* node, const litefs_undo_request* request, litefs_undone_function take, void* context,
                const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const PastRequest past = TRY(request_to_undo(operation, request));
    const UndoRequest how{request->is_trial != 0, request->skips_conflicts != 0, operation.settings().wait};
    if (!how.is_trial) TRY(operation.check_vfs());
    return tell_undone(TRY(undo_transactions(operation.files(), past, how, operation)), take, context);
  });
}

int litefs_undo_sql(litefs_node* node, const litefs_undo_request* request, char** sql, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const PastRequest past = TRY(request_to_undo(operation, request));
    std::ostringstream out;
    out.imbue(std::locale::classic());
    TRY(write_undo_sql(operation.files(), past, operation, out));
    return hand_out_text(out.str(), sql);
  });
}

int litefs_restore(litefs_node* node, const litefs_restore_request* request, litefs_restored_function each,
                   void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const ClusterRestoreRequest into{TRY(request_to_restore(operation, request)), operation.settings().wait};
    TRY(operation.check_vfs());
    return tell_restored(operation, TRY(restore_into_cluster(operation.files(), into, operation)), each, context);
  });
}

int litefs_restore_to(litefs_node* node, const litefs_restore_request* request, const char* path,
                      litefs_restored_function each, void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const RestoreRequest restore = TRY(request_to_restore(operation, request));
    const std::string target = TRY(required_path(path, "path"));
    return tell_restored(operation, TRY(restore_to_files(operation.files(), restore, target, operation)), each,
                         context);
  });
}

int litefs_list_backup(litefs_node* node, litefs_span_function each, void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    const BackupOptions backup = TRY(own_backup(operation));
    return tell_spans(TRY(read_backup_summary(operation.files(), backup, operation)), each, context);
  });
}

int litefs_verify_backup(litefs_node* node, const char* database, int reads_all, litefs_verified_function each,
                         void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    BackupVerifyRequest request{
        .reads_all = reads_all != 0, .asks_node = true, .sync_time_max = operation.settings().wait};
    request.name = TRY(database_or_all(database));
    request.backup = TRY(own_backup(operation));
    return tell_verdict(operation, TRY(verify_backup(operation.files(), request, operation)), each, context);
  });
}

}  // extern "C"
