#include "tools/cli/commands/cli_backup.h"

#include <algorithm>

#include "base/glob.h"
#include "base/text.h"
#include "base/text_table.h"
#include "config/backup_keys.h"
#include "config/litestream/litestream_config.h"
#include "config/values.h"
#include "db/state/paths.h"
#include "import/source_database.h"
#include "operations/backup/backup_verify.h"
#include "operations/backup/restore_cluster.h"
#include "tools/backup/backup_list.h"
#include "tools/cli/commands/backup_flags.h"
#include "tools/daemon/cli_config.h"
#include "web/answers.h"

namespace litefs {
namespace {

using FlagNames = std::vector<std::string>;

Status refuse_flags(CliCall& call, const FlagNames& flags, const std::string& why) {
  const auto given = std::find_if(flags.begin(), flags.end(), [&](const std::string& flag) { return call.has(flag); });
  return given == flags.end() ? Status() : call.wrong("-" + *given + " " + why);
}

// What Litestream's commands name by their one word.
struct NamedBackup {
  BackupOptions backup;
  std::string name{};  // these two are empty for a URL
  std::string path{};
};

Result<NamedBackup> backup_named_by(CliCall& call, const std::string& word) {
  if (word.contains("://")) {
    const ConfigSource source{.path = "", .text = litestream_config_of("/none/none.db", word)};
    return NamedBackup{TRY(with_store_flags(call, TRY(load_config(source)).options.backup))};
  }
  const LoadedConfig config = TRY(load_config({.path = call.value("config"),
                                               .expand_variables = !call.has("no-expand-env"),
                                               .serves = true,
                                               .store_dir = call.store_dir()}));
  const Options& options = config.options;
  const std::string path = absolute_path(word), &chosen = options.program.serve.dir;
  const std::string root = chosen.empty() ? options.data_dir + "/db/" : chosen == "/" ? chosen : chosen + "/";
  if (!options.backup.is_on()) return Error(ErrorCode::kNotFound, config.path + " has no backup.url");
  if (!path.starts_with(root) || !options.program.serve.choice.takes(path.substr(root.size())))
    return Error(ErrorCode::kNotFound, path + " is no database of " + config.path);
  return NamedBackup{TRY(with_store_flags(call, options.backup)), path.substr(root.size()), path};
}

// ---- restore ----

Status check_restore_words(CliCall& call) {
  const bool is_of_all = call.has("all");
  const bool is_into_cluster = call.has("into-cluster");
  TRY(refuse_flags(call, {"o", "if-replica-exists", "if-db-not-exists"}, "goes with one word: DB_PATH or URL"));
  if (is_of_all) TRY(refuse_flags(call, {"txid"}, "is of one database; -all takes -time"));
  if (!is_into_cluster) TRY(refuse_flags(call, {"wait"}, "is for -into-cluster"));
  if (call.words().size() == (is_of_all ? 0u : 1u) + (is_into_cluster ? 0u : 1u)) {
    if (!is_of_all) TRY(check_database_name(call.words()[0]));
    if (is_into_cluster) return {};
    const std::string& target = call.words().back();
    if (target == "-") return call.wrong("restore cannot write to standard output");
    if (target.empty() || (!is_of_all && target.ends_with('/'))) return call.wrong("'" + target + "' names no file");
    return {};
  }
  if (is_of_all) return call.wrong(is_into_cluster ? "-all -into-cluster takes no name" : "-all takes a directory");
  return call.wrong(is_into_cluster ? "-into-cluster takes a database's name"
                                    : "restore takes a database's name and a file");
}

Result<RestorePoint> chosen_transaction(CliCall& call) {
  if (!call.has("txid")) return RestorePoint();
  const std::string text = call.value("txid");
  const Result<Position> position = parse_txid_or_position(text);
  if (!position.ok() || position.value().txid.value == 0) {
    return call.wrong_value("-txid: '" + text + "' is no transaction: give TXID or TXID/CHECKSUM, in hex");
  }
  RestorePoint point{.txid = position.value().txid};
  if (text.contains('/')) point.checksum = position.value().checksum;
  return point;
}

// Answers the file to write.
Result<std::string> take_one_word(CliCall& call, RestoreRequest& request) {
  TRY(refuse_flags(call, {"from", "wait", "data", "url"}, "does not go with one word"));
  const NamedBackup named = TRY(backup_named_by(call, call.words()[0]));
  if (named.path.empty() && !call.has("o")) return call.wrong("a URL needs -o FILE");
  const std::string file = call.has("o") ? absolute_path(call.value("o")) : named.path;
  request.backup = named.backup;
  request.name = named.name.empty() ? file.substr(file.rfind('/') + 1) : named.name;
  request.takes_only_one = named.name.empty();
  request.may_be_absent = call.has("if-replica-exists");
  request.is_for_node = true;
  return file;
}

Result<RestoreReport> run_restore(CliCall& call, const RestoreRequest& request, const std::string& file) {
  if (!call.has("into-cluster")) {
    return until_signal<RestoreReport>(call, NodeClient(""), [&](FileSystem& files, CommandContext& context) {
      return (call.has("dry-run") ? plan_restore : restore_to_files)(files, request, file, context);
    });
  }
  const ClusterRestoreRequest into{
      .restore = request,
      .wait = TRY(call.duration("wait", kImportWaitDefault)),
      .node_flags = repeated_flags(call, {"config", "data", "url", "ca"}),
      .store_flags = repeated_flags(call, {"from", "endpoint", "region", "path-style", "key-file"})};
  return until_signal<RestoreReport>(call, TRY(call.node()), [&](FileSystem& files, CommandContext& context) {
    return restore_into_cluster(files, into, context);
  });
}

Result<bool> wants_integrity_check(CliCall& call) {
  const std::string mode = call.has("integrity-check") ? call.value("integrity-check") : "none";
  if (mode != "none" && mode != "quick" && mode != "full")
    return call.wrong_value("-integrity-check is none, quick or full");
  if (call.has("into-cluster")) TRY(refuse_flags(call, {"integrity-check"}, "is for a restore to files"));
  return mode != "none";
}

// A damaged file gets another name, so that an entrypoint's next run does not take it for the database.
Result<std::string> check_integrity(FileSystem& files, const std::string& file) {
  const auto check = [&]() -> Result<std::string> {
    return TRY(SourceDatabase::open(files, file, SqliteConnection::Mode::kReadOnly, file))->check();
  };
  Result<std::string> checked = check();
  if (checked.ok() || checked.error().code() != ErrorCode::kCorrupt) return checked;
  TRY(files.rename(file, file + ".damaged"));
  return Error(ErrorCode::kCorrupt, checked.error().message() + "; it is now " + file + ".damaged");
}

void check_restored_files(RestoreReport& report) {
  const std::unique_ptr<FileSystem> files = posix_file_system();
  std::erase_if(report.restored, [&](const RestoredDatabase& database) {
    const Result<std::string> checked = check_integrity(*files, database.file);
    if (checked.ok() && !checked.value().empty()) report.warnings.push_back(checked.value());
    if (!checked.ok()) report.failed.push_back({database.name, checked.error()});
    return !checked.ok();
  });
}

// ---- backup ----

Result<int> list_backup(CliCall& call, const BackupOptions& backup, const std::string& pattern) {
  const auto read = [&](FileSystem& files, CommandContext& context) {
    return read_backup_summary(files, backup, context);
  };
  BackupSummary summary = TRY(until_signal<BackupSummary>(call, NodeClient(""), read));
  if (!pattern.empty()) {
    std::erase_if(summary.databases,
                  [&](const BackedUpDatabase& db) { return db.name != pattern && !matches_glob(pattern, db.name); });
    if (summary.databases.empty() && summary.damage.empty()) {
      return Error(ErrorCode::kNotFound, "the backup has no database '" + printable(pattern) + "'");
    }
  }
  call.show(call.has("json") ? backup_list_json(backup.url, summary) : backup_list_text(backup.url, summary));
  if (summary.damage.empty()) return 0;
  return Error(ErrorCode::kCorrupt, "later moments cannot be read: " + summary.damage);
}

Result<int> verify_the_backup(CliCall& call, const std::string& name) {
  TRY(refuse_flags(call, {"txid"}, "is not for 'backup verify'"));
  BackupVerifyRequest request{.name = name, .reads_all = call.has("full")};
  request.sync_time_max = TRY(call.duration("timeout", request.sync_time_max));
  request.backup = TRY(chosen_store(call));
  request.asks_node = names_a_node(call) || config_of_call(call).ok();
  const BackupVerdict verdict = TRY(until_signal<BackupVerdict>(
      call, request.asks_node ? TRY(call.node()) : NodeClient(""),
      [&](FileSystem& files, CommandContext& context) { return verify_backup(files, request, context); }));
  call.out() << (call.has("json") ? verdict.json() : verdict.text());
  return verdict.is_ok() ? 0 : kExitFailure;
}

// Only the primary uploads, so a replica is asked for nothing but the way there.
Result<std::string> ask_uploader(CliCall& call, const std::function<Result<std::string>(NodeClient&)>& ask) {
  TRY(refuse_flags(call, {"from", "endpoint", "region", "path-style", "key-file", "full"},
                   "is not for a command that asks a node"));
  NodeClient node = TRY(call.node());
  if (TRY(parse_answer(TRY(node.fetch("GET", "/backup"))))["state"].text() != "standby") return ask(node);
  const std::string url = TRY(primary_url_of(node));
  if (url.empty()) return ask(node);
  NodeClient primary("", TRY(parse_http_url(url)));
  primary.set_login(call.login());
  Result<std::string> answer = ask(primary);
  if (answer.ok()) return answer;
  return answer.error().with_context("the node is a replica, and its primary is " + printable(url));
}

Result<int> show_backup_status(CliCall& call) {
  TRY(refuse_flags(call, {"txid", "timeout"}, "is not for 'backup status'"));
  const std::string answer =
      TRY(ask_uploader(call, [](NodeClient& node) { return node.fetch("GET", "/backup?audit=true"); }));
  const Json status = TRY(parse_answer(answer));
  call.out() << (call.has("json") ? answer : node_backup_text(status));
  return needs_an_operator(status) ? kExitFailure : 0;
}

}  // namespace

Result<int> restore_command(CliCall& call) {
  TRY(call.exclude({"time", "timestamp", "txid"}));
  // A database's name alone is the other form, with its file forgotten.
  const bool has_one_word =
      call.words().size() == 1 && !call.has("all") && !call.has("into-cluster") &&
      (call.words()[0].contains('/') || call.has("o") || call.has("if-replica-exists") ||
       call.has("if-db-not-exists") || (!call.has("from") && backup_named_by(call, call.words()[0]).ok()));
  if (!has_one_word) TRY(check_restore_words(call));
  for (const char* flag : {"into-cluster", "integrity-check"}) TRY(call.exclude({"dry-run", flag}));
  const bool checks_integrity = TRY(wants_integrity_check(call));
  RestoreRequest request{.name = call.has("all") ? "" : call.words()[0], .force = call.has("force")};
  request.point = TRY(chosen_transaction(call));
  const std::optional<ParsedTime> time = TRY(chosen_time(call));
  if (!has_one_word) request.backup = TRY(chosen_store(call));
  const std::string file = has_one_word               ? TRY(take_one_word(call, request))
                           : call.has("into-cluster") ? ""
                                                      : absolute_path(call.words().back());
  if (call.has("if-db-not-exists") && TRY(posix_file_system()->exists(file))) {
    call.show_done(call.out(), file + " exists, so nothing is restored");
    return 0;
  }
  if (time) {
    request.point.time_ms = time->wall_ms;
    // Before the work, so that whoever meant another zone can interrupt it.
    if (!call.has("json")) call.out() << taken_time_text(time_text(call), *time) << std::endl;
  }
  RestoreReport report = TRY(run_restore(call, request, file));
  if (checks_integrity) check_restored_files(report);
  if (report.is_ok() && report.restored.empty() && request.may_be_absent) {
    call.show_done(call.out(), "the backup has no " + printable(request.name) + ", so nothing is restored");
    return 0;
  }
  call.out() << (call.has("json") ? report.json(time) : report.text(call.has("all"))) << std::flush;
  call.err() << report.remarks() << std::flush;
  return report.is_ok() ? 0 : kExitFailure;
}

Result<int> sync_the_backup(CliCall& call, const std::string& name) {
  if (name.empty()) TRY(refuse_flags(call, {"txid"}, "needs a database's name"));
  const BackupSyncRequest request{.name = name,
                                  .txid = TRY(chosen_transaction(call)).txid,
                                  .time_max = TRY(call.duration("timeout", kBackupSyncTimeDefault))};
  const std::string answer = TRY(ask_uploader(call, [&](NodeClient& node) { return sync_backup(node, request); }));
  const Json status = TRY(parse_answer(answer));
  const std::string stored = name.empty() ? "all commits" : name + " up to " + status["stored_position"].text();
  call.out() << (call.has("json") ? answer : printable(status["url"].text() + " has " + stored) + "\n");
  return 0;
}

Result<int> snapshots_command(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("snapshots takes a database's path or a URL");
  const NamedBackup named = TRY(backup_named_by(call, call.words()[0]));
  return list_backup(call, named.backup, named.name);
}

Result<int> databases_command(CliCall& call) {
  const LoadedConfig config = TRY(config_of_call(call));
  call.out() << "path  replica\n";
  for (const Options& node : config.of_stores.empty() ? std::vector{config.options} : config.of_stores) {
    const std::string &url = node.backup.url, &directory = node.program.serve.dir;
    for (const std::string& pattern : node.program.serve.choice.patterns) {
      call.out() << (directory == "/" ? "" : directory) << "/"
                 << (has_wildcard(pattern) ? pattern : fixed_path_of(pattern)) << "  " << url.substr(0, url.find(':'))
                 << "\n";
    }
  }
  return 0;
}

Result<int> backup_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const std::string verb = words.empty() ? "" : words[0];
  const bool takes_name = verb == "list" || verb == "verify" || verb == "sync";
  if (!takes_name && verb != "status") return call.wrong("backup takes list, verify, sync or status");
  if (words.size() > (takes_name ? 2u : 1u)) {
    return call.wrong("backup " + verb + (takes_name ? " takes at most one database's name" : " takes no name"));
  }
  if (verb == "status") return show_backup_status(call);
  const std::string name = words.size() == 2 ? words[1] : "";
  if (verb == "list") {
    TRY(refuse_flags(call, {"txid", "timeout", "full"}, "is not for 'backup list'"));
    return list_backup(call, TRY(chosen_store(call)), name);
  }
  if (words.size() == 2) TRY(check_database_name(name));
  return verb == "verify" ? verify_the_backup(call, name) : sync_the_backup(call, name);
}

}  // namespace litefs
