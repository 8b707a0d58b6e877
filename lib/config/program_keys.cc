#include "config/program_keys.h"

#include <algorithm>

#include "base/text.h"

namespace litefs {
namespace {

constexpr uint32_t kTraceMegabytesMax = 1'000'000;
constexpr uint32_t kTraceFilesMax = 1000;
constexpr uint64_t kWalLimitMin = uint64_t{1} << 20;
constexpr size_t kServiceNameCharsMax = 63;
constexpr size_t kPatternsMax = 256;
constexpr int64_t kHealthTimeoutMinMs = 1000;

// "/" has no name, and so is the empty text here.
std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

// Of an absolute pattern.
std::string fixed_directory_of(const std::string& pattern) {
  return has_wildcard(pattern) ? fixed_path_of(pattern) : parent_of(fixed_path_of(pattern));
}

// Beside the databases, so that it lasts as long as they do.
std::string data_dir_beside(const std::string& pattern) {
  const std::string directory = fixed_directory_of(pattern);
  if (has_wildcard(pattern)) return directory + "/.litefs";
  return directory + "/." + fixed_path_of(pattern).substr(directory.size() + 1) + "-litefs";
}

}  // namespace

const std::vector<ProgramKeys::Key>& ProgramKeys::keys() {
  static const std::vector<Key> kKeys = {
      {"exec", &ProgramKeys::set_exec},
      {"application.health-url", &ProgramKeys::set_health_url},
      {"application.health-timeout", &ProgramKeys::set_application_timeout},
      {"application.start-timeout", &ProgramKeys::set_application_timeout},
      {"application.freeze-timeout", &ProgramKeys::set_application_timeout},
      {"application.compare", &ProgramKeys::set_compared},
      {"user", &ProgramKeys::set_user},
      {"exit-on-error", &ProgramKeys::set_switch},
      {"skip-sync", &ProgramKeys::set_switch},
      {"strict-verify", &ProgramKeys::set_switch},
      {"fuse.debug", &ProgramKeys::set_switch},
      {"fuse.passthrough", &ProgramKeys::set_passthrough},
      {"serve.switch-to-wal", &ProgramKeys::set_switch},
      {"serve.preload", &ProgramKeys::set_preload},
      {"serve.dir", &ProgramKeys::set_serve_dir},
      {"serve.databases", &ProgramKeys::set_patterns},
      {"serve.exclude", &ProgramKeys::set_patterns},
      {"serve.wait-for-predecessor", &ProgramKeys::set_switch},
      {"serve.ptrace", &ProgramKeys::set_switch},
      {"serve.max-wal-size", &ProgramKeys::set_wal_limit},
      {"kubernetes.primary-service", &ProgramKeys::set_primary_service},
      {"kubernetes.account-dir", &ProgramKeys::set_account_dir},
      {"data.compress", &ProgramKeys::set_switch},
      {"http.snapshot-timeout", &ProgramKeys::take_snapshot_timeout},
      {"log.level", &ProgramKeys::set_log_level},
      {"log.format", &ProgramKeys::set_log_format},
      {"log.debug", &ProgramKeys::set_switch},
      {"log.timestamp", &ProgramKeys::set_switch},
      {"tracing.enabled", &ProgramKeys::set_switch},
      {"tracing.path", &ProgramKeys::set_trace_path},
      {"tracing.max-size", &ProgramKeys::set_trace_limit},
      {"tracing.max-count", &ProgramKeys::set_trace_limit},
      {"tracing.compress", &ProgramKeys::set_switch},
  };
  return kKeys;
}

void ProgramKeys::note(const std::string& key, const std::string& message) {
  reader_.remark(ConfigFinding::Severity::kNote, key, message);
}

Status ProgramKeys::set_switch(const std::string& key, const YamlNode& value) {
  const bool on = TRY(reader_.parsed(key, value, parse_bool));
  if (key == "exit-on-error") options_.program.exit_on_error = on;
  if (key == "skip-sync") options_.program.skip_sync = on;
  if (key == "fuse.debug") options_.program.fuse_debug = on;
  if (key == "serve.switch-to-wal") options_.program.serve.switches_to_wal = on;
  if (key == "serve.wait-for-predecessor") options_.program.serve.waits_for_predecessor = on;
  if (key == "serve.ptrace") options_.program.serve.may_trace = on;
  if (key == "log.timestamp") options_.log_timestamps = on;
  if (key == "log.debug") debug_ = on;
  if (key == "tracing.enabled") traces_ = on;

  if (key == "skip-sync" && on) note(key, "exec does not wait, but on a replica opens wait until a database is whole");
  if (key == "strict-verify" && on) note(key, "has no effect: pages are always verified by their checksums");
  if (key == "data.compress" && !on) note(key, "has no effect: change records are always compressed");
  if (key == "tracing.compress" && on) note(key, "has no effect: full trace files stay plain text");
  return {};
}

Status ProgramKeys::set_preload(const std::string& key, const YamlNode& value) {
  const std::string word = TRY(reader_.text(key, value));
  const Result<bool> is_on = word == "auto" ? Result<bool>(false) : parse_bool(word);
  if (!is_on.ok()) return reader_.at(value.line, key, is_on.error().message() + ", or auto");
  options_.program.serve.preloads = is_on.value();
  options_.program.serve.offers_preload = is_on.value() || word == "auto";
  return {};
}

Status ProgramKeys::set_health_url(const std::string& key, const YamlNode& value) {
  static constexpr std::string_view kScheme = "http://";
  const std::string url = TRY(reader_.text(key, value));
  if (url.empty()) return {};
  const bool is_plain = std::none_of(url.begin(), url.end(), [](unsigned char c) { return c <= ' ' || c > '~'; });
  if (is_plain && url.starts_with('/')) {
    options_.application.health_path = url;  // finish() gives it the address
    options_.application.has_health_host = false;
    return {};
  }
  const size_t path_at = std::min(url.find_first_of("/?", kScheme.size()), url.size());
  const std::string origin = url.substr(0, path_at), path = url.substr(path_at);
  const bool has_port = origin.find_last_of(":]") > kScheme.size() && !origin.ends_with(']');
  const Result<HostPort> address = parse_http_url(has_port ? origin : origin + ":80");
  if (!url.starts_with(kScheme) || !address.ok() || !is_plain || origin.find('@') != std::string::npos) {
    return reader_.at(value.line, key, "is not a URL like http://localhost:3000/health, without TLS, a user or spaces");
  }
  options_.application.health_address = address.value();
  options_.application.health_path = path.starts_with('/') ? path : "/" + path;
  return {};
}

Status ProgramKeys::set_application_timeout(const std::string& key, const YamlNode& value) {
  const int64_t ms = TRY(reader_.parsed(key, value, parse_duration_ms));
  ApplicationOptions& application = options_.application;
  if (key == "application.freeze-timeout") {
    application.freeze_timeout_ms = ms;
    return {};
  }
  if (ms < kHealthTimeoutMinMs) return reader_.at(value.line, key, "is under 1s");
  if (key == "application.start-timeout") {
    application.start_timeout_ms = application.deploy_timeout_ms = ms;
  } else {
    application.health_timeout_ms = ms;
  }
  return {};
}

Status ProgramKeys::set_compared(const std::string& key, const YamlNode& value) {
  std::vector<std::string> paths = TRY(reader_.texts(key, value));
  if (paths.size() > ApplicationOptions::kComparedMax)
    return reader_.at(value.line, key, "has over " + std::to_string(ApplicationOptions::kComparedMax) + " paths");
  if (paths == std::vector<std::string>{"none"}) paths.clear();
  options_.application.compared = std::move(paths);
  return {};
}

// Whether the machine has the user is found out at the start.
Status ProgramKeys::set_user(const std::string& key, const YamlNode& value) {
  const std::string text = TRY(reader_.text(key, value));
  const size_t colon = text.find(':');
  const UserOptions user{.name = text.substr(0, colon), .group = colon == text.npos ? "" : text.substr(colon + 1)};
  const auto is_word = [](const std::string& word) {
    return !word.empty() && word[0] != '-' &&
           std::none_of(word.begin(), word.end(), [](unsigned char c) { return c <= ' ' || c == ':' || c == '/'; });
  };
  if (!is_word(user.name) || (colon != text.npos && !is_word(user.group))) {
    return reader_.at(value.line, key, "'" + text + "' is not USER or USER:GROUP, each a name or a number");
  }
  const auto is_root = [](const std::string& word) { return word.empty() || word == "root" || word == "0"; };
  if (is_root(user.name) && is_root(user.group)) {
    note(key, "has no effect: root keeps its privileges");
  } else {
    options_.program.user = user;
  }
  return {};
}

Status ProgramKeys::set_passthrough(const std::string& key, const YamlNode& value) {
  static constexpr Passthrough kValues[] = {Passthrough::kAuto, Passthrough::kOn, Passthrough::kOff};
  options_.program.fuse_passthrough = kValues[TRY(reader_.one_of(key, value, {"auto", "on", "off"}))];
  return {};
}

Status ProgramKeys::set_wal_limit(const std::string& key, const YamlNode& value) {
  const uint64_t bytes = TRY(reader_.parsed(key, value, parse_size_bytes));
  if (bytes < kWalLimitMin) return reader_.at(value.line, key, "is under 1MB");
  options_.program.serve.wal_bytes_max = bytes;
  return {};
}

Status ProgramKeys::set_serve_dir(const std::string& key, const YamlNode& value) {
  const std::string path = TRY(reader_.text(key, value));
  if (path.empty()) return reader_.at(value.line, key, "is empty; it names a directory");
  options_.program.serve.dir = reader_.absolute(path);
  return {};
}

Status ProgramKeys::set_patterns(const std::string& key, const YamlNode& value) {
  const std::vector<std::string> patterns = TRY(reader_.texts(key, value));
  const bool excludes = key == "serve.exclude";
  if (patterns.empty() && !excludes) return reader_.at(value.line, key, "is empty; it names at least one file");
  if (patterns.size() > kPatternsMax)
    return reader_.at(value.line, key, "has over " + std::to_string(kPatternsMax) + " items; use a pattern with '*'");
  for (const std::string& pattern : patterns) {
    if (pattern.empty()) return reader_.at(value.line, key, "has an empty item, or one whose variable is empty");
    if (pattern.ends_with('/') && !excludes)
      return reader_.at(value.line, key, "'" + pattern + "' is a directory; its files are '" + pattern + "*'");
    const size_t first = pattern.find("**");
    if (first != std::string::npos && pattern.find("**", first + 2) != std::string::npos)
      return reader_.at(value.line, key, "'" + pattern + "' has '**' twice");
  }
  FileChoice& choice = options_.program.serve.choice;
  (excludes ? choice.excluded : choice.patterns) = patterns;
  return {};
}

Status ProgramKeys::make_relative(const std::string& key, std::vector<std::string>& patterns) {
  const std::string& directory = options_.program.serve.dir;
  const std::string start = directory == "/" ? "/" : literal_pattern(directory) + "/";
  for (std::string& pattern : patterns) {
    const std::string whole = reader_.absolute(pattern.starts_with('/') ? pattern : start + pattern);
    if (!whole.starts_with(start) || whole == start)
      return reader_.at(reader_.line_of(key), key, "'" + pattern + "' does not lie in " + directory);
    pattern = whole.substr(start.size());
  }
  return {};
}

void ProgramKeys::finish_choice() {
  ServeOptions& serve = options_.program.serve;
  std::vector<std::string>& patterns = serve.choice.patterns;
  if (serve.dir.empty() && patterns.empty()) {
    const auto is_absolute = [](const std::string& pattern) { return pattern.starts_with('/'); };
    if (reader_.is_wrong("serve.databases") || std::ranges::none_of(serve.choice.excluded, is_absolute)) return;
    return reader_.report(reader_.at(reader_.line_of("serve.exclude"), "serve.exclude", "is relative to DATA/db"));
  }
  if (serve.dir.empty()) {
    const std::string here = literal_pattern(reader_.absolute(".")) + "/";
    for (std::string& pattern : patterns) pattern = reader_.absolute(pattern.starts_with('/') ? pattern : here + pattern);
    serve.dir = fixed_directory_of(patterns[0]);
    for (const std::string& pattern : patterns) {
      while (!is_inside(fixed_directory_of(pattern), serve.dir)) serve.dir = parent_of(serve.dir);
    }
    if (serve.dir.empty()) serve.dir = "/";
  }
  reader_.report(make_relative("serve.databases", patterns));
  reader_.report(make_relative("serve.exclude", serve.choice.excluded));
  const std::string root = serve.dir == "/" ? "" : serve.dir;
  std::string& data_dir = options_.data_dir;
  if (data_dir.empty()) data_dir = data_dir_beside(literal_pattern(root) + "/" + (patterns.empty() ? "*" : patterns[0]));
  if (serve.dir == data_dir + "/db") return serve.dir.clear();
  if (is_inside(serve.dir, data_dir)) {
    return reader_.report(reader_.at(reader_.line_of("data.dir"), "data.dir",
                                     "holds the node's own files, and the databases are in " + serve.dir +
                                         "; name a directory beside or below them, or leave the key out"));
  }
  if (is_inside(data_dir, root)) serve.choice.excluded.push_back(literal_pattern(data_dir.substr(root.size() + 1)));
}

Status ProgramKeys::set_primary_service(const std::string& key, const YamlNode& value) {
  const std::string name = TRY(reader_.text(key, value));
  if (name.size() > kServiceNameCharsMax || name.starts_with('-') || name.ends_with('-') ||
      name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") != name.npos) {
    return reader_.at(value.line, key,
                      "'" + name + "' is not the name of a Service: up to 63 small letters, digits and inner dashes");
  }
  options_.program.kubernetes.primary_service = name;
  return {};
}

Status ProgramKeys::set_account_dir(const std::string& key, const YamlNode& value) {
  const std::string path = TRY(reader_.text(key, value));
  if (!path.empty()) options_.program.kubernetes.account_dir = reader_.absolute(path);
  return {};
}

Status ProgramKeys::take_snapshot_timeout(const std::string& key, const YamlNode& value) {
  TRY(reader_.parsed(key, value, parse_duration_ms));
  note(key, "has no effect: a copy for a replica may take as long as it needs");
  return {};
}

Status ProgramKeys::set_log_level(const std::string& key, const YamlNode& value) {
  static constexpr LogLevel kValues[] = {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarning, LogLevel::kError};
  options_.log_level = kValues[TRY(reader_.one_of(key, value, {"debug", "info", "warn", "error"}))];
  return {};
}

Status ProgramKeys::set_log_format(const std::string& key, const YamlNode& value) {
  options_.program.log_json = TRY(reader_.one_of(key, value, {"text", "json"})) == 1;
  return {};
}

Status ProgramKeys::set_trace_path(const std::string& key, const YamlNode& value) {
  const std::string path = TRY(reader_.text(key, value));
  if (!path.empty()) options_.program.trace_path = reader_.absolute(path);
  return {};
}

Status ProgramKeys::set_trace_limit(const std::string& key, const YamlNode& value) {
  const std::string text = TRY(reader_.text(key, value));
  const bool is_size = key == "tracing.max-size";
  const uint32_t most = is_size ? kTraceMegabytesMax : kTraceFilesMax;
  uint32_t number = 0;
  if (!read_number(text, 10, number) || number == 0 || number > most) {
    return reader_.at(value.line, key,
                      "'" + text + "' is not a number of " + (is_size ? "megabytes" : "files") + " from 1 to " +
                          std::to_string(most));
  }
  if (is_size) {
    options_.program.trace_bytes_max = uint64_t{number} << 20;
  } else {
    options_.program.trace_files_max = number;
  }
  return {};
}

Status ProgramKeys::set_exec(const std::string& key, const YamlNode& value) {
  if (value.kind == YamlNode::Kind::kMap) return reader_.at(value.line, key, "is a command, or a list of '- cmd: …'");
  if (value.kind == YamlNode::Kind::kList) {
    for (const YamlNode& item : value.items) reader_.report(add_command(item, &item == &value.items.back()));
    return {};
  }
  ExecCommand command;
  command.argv = TRY(reader_.parsed(key, value, split_words));
  // `exec: "${CMD:-}"` is the way to have a command only where CMD is set.
  if (!command.argv.empty()) options_.exec.push_back(std::move(command));
  return {};
}

Status ProgramKeys::add_command(const YamlNode& item, bool is_last) {
  if (item.kind != YamlNode::Kind::kMap) {
    return reader_.at(item.line, "exec", "an item of the list is written '- cmd: …'");
  }
  ExecCommand command;
  std::set<std::string> seen;
  for (const YamlNode::Entry& entry : item.entries) {
    reader_.report(seen.insert(entry.key).second
                       ? set_in_command(command, entry)
                       : reader_.at(entry.line, "exec." + entry.key, "given twice in one item"));
  }
  if (!seen.contains("cmd")) return reader_.at(item.line, "exec", "an item has no cmd");
  if (command.restart == ExecRestart::kAlways && !is_last) {
    return reader_.at(item.line, "exec.restart", "with 'always' the next command would never start; write on-failure");
  }
  if (!command.if_primary && !options_.exec.empty() && options_.exec.back().if_primary) {
    return reader_.at(item.line, "exec.if-primary", "items that have it must be the last ones");
  }
  if (command.if_primary && !seen.contains("restart")) command.restart = ExecRestart::kOnFailure;
  if (command.if_primary && !seen.contains("stop-timeout")) command.stop_timeout_ms = kPrimaryStopTimeoutMs;
  options_.exec.push_back(std::move(command));
  return {};
}

Status ProgramKeys::set_in_command(ExecCommand& command, const YamlNode::Entry& entry) {
  const std::string key = "exec." + entry.key;
  const YamlNode& value = entry.value;
  const bool is_given = value.kind != YamlNode::Kind::kNull;
  if (entry.key == "cmd") {
    if (is_given) command.argv = TRY(reader_.parsed(key, value, split_words));
    if (command.argv.empty()) return reader_.at(entry.line, key, "is empty");
  } else if (entry.key == "if-candidate" || entry.key == "if-primary") {
    bool& is_on = entry.key == "if-primary" ? command.if_primary : command.if_candidate;
    if (is_given) is_on = TRY(reader_.parsed(key, value, parse_bool));
  } else if (entry.key == "restart") {
    if (!is_given) return {};
    command.restart = static_cast<ExecRestart>(TRY(reader_.one_of(key, value, {"no", "on-failure", "always"})));
  } else if (entry.key == "restart-delay" || entry.key == "stop-timeout") {
    int64_t& ms = entry.key == "restart-delay" ? command.restart_delay_ms : command.stop_timeout_ms;
    if (is_given) ms = TRY(reader_.parsed(key, value, parse_duration_ms));
    if (ms < 10) return reader_.at(entry.line, key, "is under 10ms");
  } else {
    return reader_.at(entry.line, key,
                      "no such key; an item has cmd, if-candidate, if-primary, restart, restart-delay and stop-timeout");
  }
  return {};
}

void ProgramKeys::finish() {
  ApplicationOptions& application = options_.application;
  if (!application.health_path.empty() && application.health_address == HostPort()) {
    application.health_address = options_.proxy.target;
    if (!options_.proxy.is_wanted()) {
      reader_.report(reader_.at(reader_.line_of("application.health-url"), "application.health-url",
                                "is not a URL like http://localhost:3000/health, and no proxy.target has that path"));
    }
  }
  if (!application.health_path.empty() && application.health_address.port == options_.proxy.listen.port &&
      application.health_address != options_.proxy.target) {
    reader_.report(reader_.at(reader_.line_of("application.health-url"), "application.health-url",
                              "has the proxy's port; name the application's own, as in proxy.target"));
  }
  if (debug_ && reader_.line_of("log.level") != 0 && options_.log_level != LogLevel::kDebug) {
    reader_.report(reader_.at(reader_.line_of("log.debug"), "log.debug", "contradicts log.level"));
  }
  if (debug_) options_.log_level = LogLevel::kDebug;
  std::string& trace = options_.program.trace_path;
  if (!traces_) trace.clear();
  if (is_inside(trace, options_.data_dir + "/db") ||
      (!options_.fuse_dir.empty() && is_inside(trace, options_.fuse_dir))) {
    reader_.report(reader_.at(reader_.line_of("tracing.path"), "tracing.path",
                              trace + " lies among the databases; name a file elsewhere"));
  }
}

}  // namespace litefs
