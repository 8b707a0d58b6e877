#include "tools/cli/commands/doctor.h"

#include <sstream>

#include "base/json_writer.h"
#include "base/text_table.h"
#include "config/backup_keys.h"
#include "tools/cli/commands/backup_flags.h"
#include "tools/daemon/cli_config.h"

namespace litefs {
namespace {

void examine_configuration(CliCall& call, Examination& exam) {
  const Result<LoadedConfig> config = load_config({.path = call.value("config"),
                                                   .needs_mount = call.has("mount"),
                                                   .serves = call.has("serve"),
                                                   .store_dir = call.store_dir()});
  if (config.ok()) {
    exam.options = config.value().options;
    return exam.ok("configuration", config.value().path);
  }
  if (call.lacks_configuration(config.error())) {
    return exam.warning("configuration", config.error().message(), "'litefs init' writes one");
  }
  std::istringstream lines(config.error().message());
  for (std::string line; std::getline(lines, line);)
    exam.problem("configuration", line, "mend the file, or name another with -config");
}

Status find_running_node(CliCall& call, Examination& exam) {
  Result<NodeClient> node = call.node();
  // What is wrong with a configuration is a finding already.
  if (!node.ok()) return call.is_wrong() ? node.error() : Status();
  exam.data_dir = node.value().data_dir();
  const Result<NodeClient::Report> report = node.value().status({.json = true});
  if (report.ok()) {
    exam.status = TRY(parse_answer(report.value().text));
    if (!exam.data_dir.empty()) exam.node_process = find_node_process(exam.data_dir);
  } else if (call.has("url")) {
    exam.problem("node", report.error().message(), "run 'litefs doctor' on its machine");
  } else if (!exam.data_dir.empty() && report.error().code() == ErrorCode::kNotFound &&
             is_data_dir_locked(exam.data_dir)) {
    exam.warning("node", report.error().message(), "run this in the node's container; else see the node's log");
  } else if (exam.data_dir.empty() || report.error().code() == ErrorCode::kNotFound) {
    exam.warning("node", "it does not run",
                 call.mount().exists() ? "start it with 'litefs serve' or 'litefs mount'"
                                       : "start it with 'litefs serve', or start its application");
  } else {
    exam.is_node_mute = true;
    exam.problem("node", report.error().message(), "run this as the node's user; else see the node's log");
  }
  return {};
}

// A running node knows. Otherwise the flags decide, and then fuse.dir, unless `litefs serve` has left its status files.
bool wants_mount(const CliCall& call, const Examination& exam) {
  if (exam.status) return (*exam.status)["plain_dir"].text().empty();
  if (call.has("mount") || call.has("serve")) return call.has("mount");
  const auto has = [&](const char* name) { return posix_file_system()->info(exam.data_dir + name).ok(); };
  const bool has_served = !exam.data_dir.empty() && (has("/db/.role") || has("/.role"));
  return exam.options && !exam.options->fuse_dir.empty() && !has_served;
}

size_t count_findings(const Examination& exam, const std::string& level) {
  return static_cast<size_t>(
      std::count_if(exam.findings.begin(), exam.findings.end(), [&](const auto& one) { return one.level == level; }));
}

std::string findings_text(const Examination& exam) {
  Table table({"CHECK", "RESULT", "FINDING"});
  for (const Examination::Finding& finding : exam.findings) {
    table.row({finding.check, finding.level, printable(finding.what)});
    if (!finding.advice.empty()) table.row({"", "", "-> " + printable(finding.advice)});
  }
  const auto counted = [&](const std::string& level) {
    const size_t count = count_findings(exam, level);
    return std::to_string(count) + " " + level + (count == 1 ? "" : "s");
  };
  return table.text() + "\n" + counted("problem") + ", " + counted("warning") + "\n";
}

std::string findings_json(const Examination& exam) {
  JsonWriter json;
  json.begin_object().key("findings").begin_array();
  for (const Examination::Finding& finding : exam.findings) {
    json.begin_object().key("check").value(finding.check).key("result").value(finding.level);
    json.key("finding").value(finding.what).key("advice").value(finding.advice).end_object();
  }
  return json.end_array().end_object().take();
}

// A URL alone takes nothing from a configuration that happens to be found: its credentials may be another store's.
Status examine_named_store(CliCall& call, Examination& exam) {
  TRY(call.exclude({"store", "url", "data", "serve", "mount"}));
  if (call.words().size() > 1) return call.wrong("doctor -store takes one URL");
  Options options;
  if (call.words().empty() || call.has("config")) {
    const Result<LoadedConfig> config = load_config({.path = call.value("config"), .store_dir = call.store_dir()});
    if (!config.ok() && !call.lacks_configuration(config.error())) return config.error();
    if (config.ok()) options = config.value().options;
  }
  if (!call.words().empty()) {
    const Result<std::string> url = parse_backup_url(call.words()[0]);
    if (!url.ok()) return call.wrong_value("-store: " + url.error().message());
    options.backup.url = url.value();
  }
  if (!options.backup.is_on()) return call.wrong_value("-store needs a URL, or a configuration with backup.url");
  options.backup = TRY(with_store_flags(call, options.backup));
  exam.options = options;
  examine_store(exam);
  return {};
}

Status examine_node_and_machine(CliCall& call, Examination& exam) {
  if (!call.words().empty()) return call.wrong("unexpected '" + call.words()[0] + "'");
  for (const std::string flag : {"endpoint", "region", "path-style"}) {
    if (call.has(flag)) return call.wrong("-" + flag + " goes with -store");
  }
  if (!call.has("url") && !call.has("data")) examine_configuration(call, exam);
  TRY(find_running_node(call, exam));
  examine_disk(exam);
  exam.serves = !wants_mount(call, exam);
  if (exam.status && exam.options && exam.options->fuse_dir.empty())
    exam.options->fuse_dir = (*exam.status)["mount"].text();
  // The mount and the ports of a mute node would look like another program's, and in its way.
  if (!call.has("url") && !exam.is_node_mute) examine_machine(exam, call.mount());
  if (exam.status) {
    NodeClient node = TRY(call.node());
    examine_limits(exam, &node);
  } else if (!call.has("url") && !exam.is_node_mute) {
    examine_limits(exam, nullptr);
  }
  if (!exam.data_dir.empty()) examine_data_directory(exam);
  examine_security(exam);
  examine_backup(exam);
  exam.login = call.login();
  if (call.has("data")) exam.login.security = {};  // a file that is found may be another node's
  return examine_cluster(exam);
}

}  // namespace

Result<int> doctor_command(CliCall& call) {
  Examination exam;
  TRY(call.has("store") ? examine_named_store(call, exam) : examine_node_and_machine(call, exam));
  call.show(call.has("json") ? findings_json(exam) : findings_text(exam));
  return count_findings(exam, "problem") == 0 ? 0 : kExitFailure;
}

}  // namespace litefs
