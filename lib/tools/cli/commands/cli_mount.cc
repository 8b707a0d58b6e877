#include "tools/cli/commands/cli_mount.h"

#include <unistd.h>

#include <filesystem>
#include <map>
#include <optional>

#include "config/litestream/litestream_config.h"
#include "config/values.h"
#include "tools/daemon/cli_log.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/running_config.h"
#include "tools/daemon/serve_front_end.h"

namespace litefs {
namespace {

// LiteFS joins the words behind "--" and splits them anew, so its users may give a whole command line as one word.
// Only the first word is split here: arguments keep their spaces, and so does the name of a program that exists.
Result<std::vector<std::string>> application_words(CliCall& call) {
  const std::vector<std::string> given(call.words().end() - static_cast<ptrdiff_t>(call.words_behind_dashes()),
                                       call.words().end());
  if (call.has("exec")) {
    if (!given.empty()) return call.wrong("-exec and a command behind '--' exclude each other");
    const Result<std::vector<std::string>> words = split_words(call.value("exec"));
    return words.ok() ? words : call.wrong_value("-exec: " + words.error().message());
  }
  if (given.empty() || given[0].find_first_of(" \t\n") == std::string::npos || names_program(given[0])) return given;
  const Result<std::vector<std::string>> split = split_words(given[0]);
  if (!split.ok()) return call.wrong("the command after '--': " + split.error().message());
  if (split.value().empty()) return call.wrong("no command after '--'");
  std::vector<std::string> words = split.value();
  words.insert(words.end(), given.begin() + 1, given.end());
  return words;
}

ConfigSource source_of(const CliCall& call, bool serves) {
  return {.path = call.value("config"),
          .expand_variables = !call.has("no-expand-env"),
          .needs_mount = true,
          .serves = serves};
}

// As check_litestream_config() takes a list.
std::string own_list(const std::vector<std::string>& items) {
  std::string list;
  for (const std::string& item : items) list += item + '\0';
  return list;
}

Status take_file_flags(CliCall& call, ConfigSource& source) {
  std::vector<std::string> directories = call.values("files");
  if (call.has("app-dir")) directories.insert(directories.begin(), call.value("app-dir"));
  if (directories.empty()) return call.has("exclude") ? call.wrong("-exclude goes with -app-dir or -files") : Status();
  if (source.text.empty()) return call.wrong("-files goes with a URL; a configuration has the key files.dir");
  source.own_keys["files.dir"] = own_list(directories);
  if (call.has("exclude")) source.own_keys["files.exclude"] = own_list(call.values("exclude"));
  if (call.has("app-dir")) source.own_keys["serve.dir"] = call.value("app-dir");
  return {};
}

Result<ConfigSource> source_of_replicate(CliCall& call) {
  const std::map<std::string, std::string> keys = {
      {"data", "data.dir"},  {"endpoint", "backup.endpoint"},   {"region", "backup.region"},
      {"addr", "http.addr"}, {"seed-from", "backup.seed-from"}, {"on-conflict", "data.on-conflict"}};
  const size_t count = call.words().size() - call.words_behind_dashes();
  const bool has_directory = call.has("app-dir");
  if (has_directory && count != 1) return call.wrong("-app-dir goes with one URL, and no database's path");
  if (!has_directory && count != 0 && count != 2)
    return call.wrong("replicate takes a database's path and one URL, or neither");
  if (count != 0 && call.has("config")) return call.wrong("-config and a database's path exclude each other");
  ConfigSource source = source_of(call, true);
  for (const auto& [flag, key] : keys) {
    if (call.has(flag) && count == 0) return call.wrong("-" + flag + " goes with a database's path and a URL");
    if (call.has(flag)) source.own_keys[key] = call.value(flag);
  }
  if (call.has("changes")) {
    if (count == 0) return call.wrong("-changes goes with a URL; a configuration has the key changes.databases");
    source.own_keys["changes.databases"] = own_list({"*"});
  }
  if (count == 0) {
    TRY(take_file_flags(call, source));
    return source;
  }
  source.expand_variables = true;  // the text has none, but LITEFS_BACKUP_KEY counts
  source.text = litestream_config_of(has_directory ? "/none/none.db" : call.words()[0], call.words()[count - 1]);
  TRY(take_file_flags(call, source));
  if (has_directory) return source;
  if (std::error_code unknown; std::filesystem::is_directory(call.words()[0], unknown))
    return call.wrong(call.words()[0] +
                      " is a directory; name a database, or a pattern such as 'DIRECTORY/*.db', "
                      "or put -app-dir before it");
  const std::string path = without_sqlite_scheme(call.words()[0]);
  source.own_keys["serve.databases"] = has_wildcard(path) ? path : literal_pattern(path);
  return source;
}

Result<std::optional<LogLevel>> log_level_of(CliCall& call) {
  if (call.has("debug")) return std::optional(LogLevel::kDebug);
  if (!call.has("log-level")) return std::optional<LogLevel>();
  const std::map<std::string, LogLevel> levels = {{"debug", LogLevel::kDebug},
                                                  {"info", LogLevel::kInfo},
                                                  {"warn", LogLevel::kWarning},
                                                  {"error", LogLevel::kError}};
  const auto level = levels.find(log_level_of_litestream(call.value("log-level")));
  if (level == levels.end()) return call.wrong_value("-log-level is trace, debug, info, warn or error");
  return std::optional(level->second);
}

Result<int> run_node(CliCall& call, const ConfigSource& source) {
  const bool serves = source.serves;
  if (!serves && !call.mount().exists()) {
    return Error(ErrorCode::kUnsupported, std::string(kNoMount) + "; 'litefs serve' needs none");
  }
  const std::vector<std::string> command = TRY(application_words(call));
  if (call.has("once") && !command.empty()) return call.wrong("-once and a command exclude each other");
  const MountFlags flags{.command = command,
                         .is_once = call.has("once"),
                         .restores_missing = call.has("restore-if-db-not-exists"),
                         .log_level = TRY(log_level_of(call)),
                         .fuse_debug = call.has("fuse.debug"),
                         .tracing = call.has("tracing")};
  // Before any thread, as threads inherit the mask.
  std::unique_ptr<Signals> signals = TRY(Signals::create());
  const std::unique_ptr<RunningConfig> config = TRY(RunningConfig::load(source, flags));
  if (!serves && config->options().program.serve.is_on)
    return Error(ErrorCode::kInvalid, "this configuration chooses plain files, so it is for 'litefs serve'");
  const Result<int> code =
      serves ? run_daemon(*config, *signals, serve_front_end()) : call.mount().run(*config, *signals);
  if (!code.ok() && !config->options().program.exit_on_error) {
    // So that an operator can log in to a machine which ends with this process.
    config->log().error("cannot start; waiting for a signal, as exit-on-error is false").error(code.error());
    while (!signals->wait(std::nullopt).stops()) {
    }
  }
  // No signal could end a wait to print the error.
  return code.ok() || is_log_read(STDERR_FILENO) ? code : kExitFailure;
}

}  // namespace

Result<int> mount_command(CliCall& call) {
  Result<int> code = run_node(call, source_of(call, false));
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

Result<int> serve_command(CliCall& call) {
  Result<int> code = run_node(call, source_of(call, true));
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

Result<int> replicate_command(CliCall& call) {
  Result<int> code = run_node(call, TRY(source_of_replicate(call)));
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

}  // namespace litefs
