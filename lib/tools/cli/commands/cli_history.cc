#include "tools/cli/commands/cli_history.h"

#include <algorithm>

#include "base/text.h"
#include "db/state/paths.h"
#include "history/diff.h"
#include "history/history.h"
#include "history/undo_report.h"
#include "operations/backup/past.h"
#include "tools/cli/commands/backup_flags.h"
#include "web/answers.h"

namespace litefs {
namespace {

constexpr int kExitSkippedConflicts = 3;

Result<RestorePoint> point_of_txid(const std::string& word) {
  const Position position = TRY(parse_txid_or_position(word));
  return RestorePoint{.txid = position.txid,
                      .checksum = word.find('/') == word.npos ? std::nullopt : std::optional(position.checksum)};
}

Result<RestorePoint> point_of_flag(CliCall& call, const std::string& flag) {
  if (!call.has(flag)) return RestorePoint();
  if (Result<RestorePoint> point = point_of_txid(call.value(flag)); point.ok()) return point;
  const int64_t now_ms = system_clock()->wall_ms();
  const Result<ParsedTime> time = parse_time(call.value(flag), now_ms);
  if (!time.ok()) return call.wrong_value("-" + flag + " is no TXID, and " + time.error().message());
  if (flag == "since" && time.value().wall_ms > now_ms) return call.wrong_value("-since is in the future");
  return RestorePoint{.time_ms = time.value().wall_ms};
}

Result<PastRequest> request_of_range(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("name one database");
  const RestorePoint since = TRY(point_of_flag(call, "since")), until = TRY(point_of_flag(call, "until"));
  if ((until.txid && since.txid > until.txid) || (until.time_ms && since.time_ms > until.time_ms))
    return call.wrong_value("-since is after -until");
  return PastRequest{since, until, call.values("table")};
}

// `prints_at_once`: so a terminal has no room for a bar.
Result<int> run_on_past(CliCall& call, PastRequest& request, bool prints_at_once,
                        const std::function<Status(FileSystem&, OperationContext&)>& work) {
  request.backup = TRY(chosen_store(call));
  request.name = call.words()[0];
  TRY(check_database_name(request.name));
  request.asks_node = !call.has("from") || call.has("apply");
  const NodeClient node = request.asks_node ? TRY(call.node()) : NodeClient("");
  if (call.has("apply") && node.is_remote())
    return call.wrong_value("-apply runs on the primary's machine, without -url");
  return until_signal<int>(call, node, [&](FileSystem& files, CommandContext& context) -> Result<int> {
    if (prints_at_once) context.show_no_bar();
    TRY(work(files, context));
    if (!call.out().flush()) return Error(ErrorCode::kIo, "the output cannot be written");
    return 0;
  });
}

Result<int> show_past(CliCall& call, PastRequest request, const ReadPast& show) {
  return run_on_past(call, request, true, [&](FileSystem& files, OperationContext& context) {
    return read_past(files, request, context, show);
  });
}

Result<PastRequest> request_of_undo(CliCall& call) {
  if (call.words().size() != 2) return call.wrong("undo takes a database and a TXID, or a range FIRST..LAST");
  const std::string& word = call.words()[1];
  const size_t dots = word.find("..");
  const TxId first = TRY(call.txid_of(word.substr(0, dots)));
  const Result<RestorePoint> last = point_of_txid(dots == word.npos ? word : word.substr(dots + 2));
  if (!last.ok()) return call.wrong_value(last.error().message());
  if (first.value == 0 || first > *last.value().txid) return call.wrong_value("'" + word + "' names no transaction");
  return PastRequest{{.txid = TxId{first.value - 1}}, last.value(), call.values("table")};
}

}  // namespace

Result<int> history_command(CliCall& call) {
  TRY(call.exclude({"row", "table"}));
  PastRequest request = TRY(request_of_range(call));
  rows::HistoryView view{.is_json = call.has("json")};
  if (const std::string row = call.value("row"); call.has("row")) {
    if (row.find(':') == row.npos) return call.wrong_value("-row takes TABLE:KEY, such as orders:7");
    request.tables = {row.substr(0, row.find(':'))};
    view.key = row.substr(row.find(':') + 1);
  }
  return show_past(call, request,
                   [&](const rows::PastRange& range) { return rows::show_history(range, view, call.out()); });
}

Result<int> diff_command(CliCall& call) {
  using rows::DiffFormat;
  TRY(call.exclude({"sql", "json"}));
  if (!call.has("since")) return call.wrong("diff needs -since");
  const PastRequest request = TRY(request_of_range(call));
  const DiffFormat format = call.has("sql")    ? DiffFormat::kSql
                            : call.has("json") ? DiffFormat::kJson
                                               : DiffFormat::kSummary;
  return show_past(call, request,
                   [&](const rows::PastRange& range) { return rows::show_diff(range, format, call.out()); });
}

Result<int> undo_command(CliCall& call) {
  for (const char* flag : {"apply", "json", "skip-conflicts"}) TRY(call.exclude({"sql", flag}));
  PastRequest request = TRY(request_of_undo(call));
  const UndoRequest how{.is_trial = !call.has("apply"),
                        .skips_conflicts = call.has("skip-conflicts"),
                        .wait = TRY(call.duration("wait", kImportWaitDefault))};
  request.store_wait = std::max(how.wait, kUndoStoreWaitMin);
  rows::UndoReport report;
  TRY(run_on_past(call, request, call.has("sql"), [&](FileSystem& files, OperationContext& context) -> Status {
    if (call.has("sql")) return write_undo_sql(files, request, context, call.out());
    report = TRY(undo_transactions(files, request, how, context));
    return {};
  }));
  if (call.has("sql")) return 0;
  call.out() << (call.has("json") ? report.json() : report.text());
  return report.outcome.is_refused ? kExitFailure : report.outcome.conflict_count != 0 ? kExitSkippedConflicts : 0;
}

}  // namespace litefs
