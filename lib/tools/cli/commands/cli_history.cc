#include "tools/cli/commands/cli_history.h"

#include <algorithm>
#include <filesystem>

#include "base/text.h"
#include "db/state/paths.h"
#include "env/data_layout.h"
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
                      .checksum = word.contains('/') ? std::optional(position.checksum) : std::nullopt};
}

Result<RestorePoint> point_of_flag(CliCall& call, const std::string& flag) {
  if (!call.has(flag)) return RestorePoint();
  const std::string word = call.value(flag);
  const int64_t now_ms = system_clock()->wall_ms();
  const Result<ParsedTime> time = parse_time(word, now_ms);
  // A Unix time is also a number in hex, but one that no TXID reaches. `history` does print TXIDs such as 1d.
  if (Result<RestorePoint> point = point_of_txid(word); point.ok() && (!time.ok() || word[0] == '0')) {
    if (word[0] != '0' && parse_time(word + " ago", now_ms).ok())
      call.err() << "litefs: -" + flag + " " + word + " is taken as a TXID; for a time, write '" + word + " ago'\n";
    return point;
  }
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

// A database's name, or the path of its file. A word that is both is a name.
std::string name_of_database(CliCall& call, const std::string& word) {
  namespace fs = std::filesystem;
  std::error_code unknown;
  const bool is_name = check_database_name(word).ok();
  if (is_name && !fs::exists(word, unknown)) return word;
  std::vector<std::string> roots;
  if (const Result<LoadedConfig> config = config_of_call(call); config.ok() && !names_a_node(call))
    roots = {config.value().options.program.serve.dir, config.value().options.fuse_dir};
  if (Result<NodeClient> node = call.node(); node.ok() && !node.value().is_remote()) {
    roots.push_back(databases_dir(node.value().data_dir()));
    const Result<Json> status = node.value().summary();
    if (status.ok()) roots.push_back(status.value()["mount"].text());
  }
  const std::string path = fs::weakly_canonical(absolute_path(word), unknown);
  for (const std::string& given : roots) {
    const std::string root = given.empty() ? "" : fs::weakly_canonical(given, unknown) / "";
    if (!root.empty() && path.starts_with(root) && !(is_name && fs::exists(root + word, unknown)))
      return path.substr(root.size());
  }
  return word;
}

// `prints_at_once`: so a terminal has no room for a bar.
Result<int> run_on_past(CliCall& call, PastRequest& request, bool prints_at_once,
                        const std::function<Status(FileSystem&, OperationContext&)>& work) {
  request.backup = TRY(chosen_store(call));
  request.name = name_of_database(call, call.words()[0]);
  if (request.name.starts_with('/'))
    return call.wrong_value(request.name + " is not in the node's directory; give the database's name");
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
  if (call.words().size() < 2) return call.wrong("undo takes a database and a TXID, or a range FIRST..LAST");
  std::multimap<TxId, RestorePoint> named;
  for (const std::string& word : std::span(call.words()).subspan(1)) {
    const size_t dots = word.find("..");
    const TxId first = TRY(call.txid_of(word.substr(0, dots)));
    const Result<RestorePoint> last = point_of_txid(dots == word.npos ? word : word.substr(dots + 2));
    if (!last.ok()) return call.wrong_value(last.error().message());
    if (first.value == 0 || first > *last.value().txid) return call.wrong_value("'" + word + "' names no transaction");
    named.emplace(first, last.value());
  }
  PastRequest request{.tables = call.values("table")};
  std::vector<rows::TxRange>& all = request.mistakes;
  for (const auto& [first, last] : named) {
    if (all.empty() || all.back().last.txid < TxId{first.value - 1}) all.push_back({first, last});
    if (all.back().last.txid < last.txid) all.back().last = last;
  }
  return request;
}

}  // namespace

Result<int> history_command(CliCall& call) {
  TRY(call.exclude({"row", "table"}));
  PastRequest request = TRY(request_of_range(call));
  rows::HistoryView view{.is_json = call.has("json")};
  if (const std::string row = call.value("row"); call.has("row")) {
    if (!row.contains(':')) return call.wrong_value("-row takes TABLE:KEY, such as orders:7");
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
  report.node_flag = repeated_flags(call, {"config", "data", "url", "ca"});
  call.out() << (call.has("json") ? report.json() : report.text());
  return report.outcome.is_refused ? kExitFailure : report.outcome.conflict_count != 0 ? kExitSkippedConflicts : 0;
}

}  // namespace litefs
