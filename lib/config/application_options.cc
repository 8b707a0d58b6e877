#include "config/application_options.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include "config/options.h"
#include "config/value_reader.h"
#include "config/values.h"

namespace litefs {
namespace {

// Reads one key of an item of `exec`, such as `restart`.
Status set_in_command(const KeyValue& item, const YamlNode::Entry& entry, ExecCommand& command) {
  const KeyValue value = item.child(entry);
  const auto wrong = [&](const char* why) { return item.reader.at(entry.line, value.key, why); };
  const bool is_given = value.node.kind != YamlNode::Kind::kNull;
  if (entry.key == "cmd") {
    if (is_given) command.argv = TRY(value.parsed(split_words));
    if (command.argv.empty()) return wrong("is empty");
  } else if (entry.key == "if-candidate" || entry.key == "if-primary") {
    bool& is_on = entry.key == "if-primary" ? command.if_primary : command.if_candidate;
    if (is_given) is_on = TRY(value.parsed(parse_bool));
  } else if (entry.key == "restart") {
    const parser::Choice restart{{"no", "on-failure", "always"}};
    if (is_given) command.restart = static_cast<ExecRestart>(TRY(restart.read(value)));
  } else if (entry.key == "restart-delay" || entry.key == "stop-timeout") {
    int64_t& ms = entry.key == "restart-delay" ? command.restart_delay_ms : command.stop_timeout_ms;
    if (is_given) ms = TRY(value.parsed(parse_duration_ms));
    if (ms < 10) return wrong("is under 10ms");
  } else {
    return wrong("no such key; an item has cmd, if-candidate, if-primary, restart, restart-delay and stop-timeout");
  }
  return {};
}

Status add_command(const KeyValue& item, bool is_last, std::vector<ExecCommand>& exec) {
  ValueReader& reader = item.reader;
  if (item.node.kind != YamlNode::Kind::kMap) return item.wrong("an item of the list is written '- cmd: …'");
  ExecCommand command;
  std::set<std::string> seen;
  for (const YamlNode::Entry& entry : item.node.entries) {
    reader.report(seen.insert(entry.key).second
                      ? set_in_command(item, entry, command)
                      : reader.at(entry.line, "exec." + entry.key, "given twice in one item"));
  }
  if (!seen.contains("cmd")) return item.wrong("an item has no cmd");
  if (command.restart == ExecRestart::kAlways && !is_last) {
    return reader.at(item.node.line, "exec.restart",
                     "with 'always' the next command would never start; write on-failure");
  }
  if (!command.if_primary && !exec.empty() && exec.back().if_primary) {
    return reader.at(item.node.line, "exec.if-primary", "items that have it must be the last ones");
  }
  if (command.if_primary && !seen.contains("restart")) command.restart = ExecRestart::kOnFailure;
  if (command.if_primary && !seen.contains("stop-timeout")) command.stop_timeout_ms = kPrimaryStopTimeoutMs;
  exec.push_back(std::move(command));
  return {};
}

}  // namespace

Status parser::commands(const KeyValue& value, std::vector<ExecCommand>& exec) {
  if (value.node.kind == YamlNode::Kind::kMap) return value.wrong("is a command, or a list of '- cmd: …'");
  if (value.is_list()) {
    for (const KeyValue& item : value.items())
      value.reader.report(add_command(item, &item.node == &value.node.items.back(), exec));
    return {};
  }
  ExecCommand command;
  command.argv = TRY(value.parsed(split_words));
  // `exec: "${CMD:-}"` is the way to have a command only where CMD is set.
  if (!command.argv.empty()) exec.push_back(std::move(command));
  return {};
}

Status parser::health_url(const KeyValue& value, ApplicationOptions& application) {
  static constexpr std::string_view kScheme = "http://";
  const std::string url = TRY(value.text());
  if (url.empty()) return {};
  const bool is_plain = std::none_of(url.begin(), url.end(), [](unsigned char c) { return c <= ' ' || c > '~'; });
  if (is_plain && url.starts_with('/')) {
    application.health_path = url;  // finish_application_keys() gives it the address
    application.has_health_host = false;
    return {};
  }
  const size_t path_at = std::min(url.find_first_of("/?", kScheme.size()), url.size());
  const std::string origin = url.substr(0, path_at), path = url.substr(path_at);
  const bool has_port = origin.find_last_of(":]") > kScheme.size() && !origin.ends_with(']');
  const Result<HostPort> address = parse_http_url(has_port ? origin : origin + ":80");
  if (!url.starts_with(kScheme) || !address.ok() || !is_plain || origin.contains('@')) {
    return value.wrong("is not a URL like http://localhost:3000/health, without TLS, a user or spaces");
  }
  application.health_address = address.value();
  application.health_path = path.starts_with('/') ? path : "/" + path;
  return {};
}

Status parser::compared_paths(const KeyValue& value, std::optional<std::vector<std::string>>& compared) {
  std::vector<std::string> paths = TRY(value.texts());
  if (paths.size() > ApplicationOptions::kComparedMax)
    return value.wrong("has over " + std::to_string(ApplicationOptions::kComparedMax) + " paths");
  if (paths == std::vector<std::string>{"none"}) paths.clear();
  compared = std::move(paths);
  return {};
}

void finish_application_keys(ValueReader& reader, Options& options) {
  ApplicationOptions& application = options.application;
  const ProxyOptions& proxy = options.proxy;
  if (reader.has_value("application.start-timeout")) application.deploy_timeout_ms = application.start_timeout_ms;
  if (application.health_path.empty()) return;
  const std::string key = "application.health-url";
  if (application.health_address == HostPort()) {
    application.health_address = proxy.target;
    if (!proxy.is_wanted())
      reader.refuse(key, "is not a URL like http://localhost:3000/health, and no proxy.target has that path");
  }
  if (application.health_address.port == proxy.listen.port && application.health_address != proxy.target)
    reader.refuse(key, "has the proxy's port; name the application's own, as in proxy.target");
}

}  // namespace litefs
