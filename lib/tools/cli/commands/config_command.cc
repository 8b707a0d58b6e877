#include "tools/cli/commands/config_command.h"

#include <algorithm>
#include <sstream>

#include "base/json_writer.h"
#include "config/key_table.h"
#include "config/value_reader.h"
#include "tools/cli/commands/doctor.h"
#include "tools/daemon/cli_config.h"

namespace litefs {
namespace {

const char* severity_name(const ConfigFinding& finding) {
  static constexpr const char* kNames[] = {"error", "warning", "note"};
  return kNames[static_cast<int>(finding.severity)];
}

std::string config_findings_text(const ConfigReport& report) {
  std::string text;
  for (const ConfigFinding& finding : report.findings) {
    text += std::string(severity_name(finding)) + ": " + finding.text(report.file_name) + "\n";
  }
  return text;
}

// Leaves the object open.
JsonWriter config_findings_json(const ConfigReport& report) {
  JsonWriter json;
  json.begin_object().key("file").value(report.file_name).key("ok").value(report.status().ok());
  json.key("findings").begin_array();
  for (const ConfigFinding& finding : report.findings) {
    json.begin_object().key("severity").value(severity_name(finding)).key("line").value(finding.line);
    json.key("key").value(finding.key).key("message").value(finding.message).end_object();
  }
  json.end_array();
  return json;
}

std::string configured_node_text(const Options& options, const MountSupport& mount) {
  std::string role = !options.candidate ? "a replica" : options.lease.elects() ? "a candidate" : "the primary";
  if (options.is_candidate_by_url) role += " if lease.advertise-url leads to it, and otherwise a replica,";
  return "'" + options.hostname + "' is " + role + " with the " +
         kLeaseTypeNames[static_cast<int>(options.lease.type)] + " lease" +
         (mount.exists() && !options.fuse_dir.empty() ? ", mounts " + options.fuse_dir : "") +
         ", and keeps its data in " + options.data_dir;
}

// What only this user or this moment lacks is a warning: a file is often checked elsewhere than it is used, as while an
// image is built.
void add_start_findings(ConfigReport& report, const MountSupport& mount) {
  using Severity = ConfigFinding::Severity;
  for (const Examination::Finding& found : examine_start(report.options, mount).findings) {
    const bool is_unchecked = found.level == "warning" && (found.check == "data directory" || found.check == "lease");
    const bool is_risk = found.level == "warning" && found.check == "security";
    if (found.level != "problem" && !is_unchecked && !is_risk) continue;
    report.findings.push_back({.severity = found.is_refusal ? Severity::kError : Severity::kWarning,
                               .key = "",
                               .message = found.check + ": " + found.what});
  }
}

Result<ConfigReport> show_config_check(CliCall& call, const ConfigSource& source) {
  ConfigReport report = TRY(examine_config(source));
  if (report.status().ok()) add_start_findings(report, call.mount());
  if (call.has("json")) {
    call.out() << config_findings_json(report).end_object().take();
    return report;
  }
  call.out() << config_findings_text(report);
  if (report.status().ok())
    call.out() << report.file_name << " is valid: " << configured_node_text(report.options, call.mount()) << "\n";
  return report;
}

Result<ConfigReport> show_config_conversion(CliCall& call, const ConfigSource& source) {
  const ConvertedConfig converted = TRY(convert_config(source));
  if (call.has("json")) {
    call.out() << config_findings_json(converted.report).key("config").value(converted.text).end_object().take();
  } else {
    call.out() << converted.text << std::flush;
    call.err() << config_findings_text(converted.report);
  }
  return converted.report;
}

std::string key_reference_text(const KeyReference& key) {
  constexpr size_t kColumns = 80;
  const std::string value = key.default_value, note = key.default_note;
  const std::string both = value + (value.empty() || note.empty() ? "" : "; ") + note;
  std::string about = key.meaning + (" Default: " + (both.empty() ? "none" : both));
  std::replace(about.begin(), about.end(), '`', '\'');
  std::string text = key.name;
  std::istringstream words(about);
  size_t line_at = 0;
  for (std::string word; words >> word; text += " " + word) {
    if (line_at != 0 && text.size() - line_at + word.size() < kColumns) continue;
    line_at = text.size() + 1;
    text += "\n   ";
  }
  return text + "\n";
}

std::string key_references_json(const std::vector<KeyReference>& keys) {
  JsonWriter json;
  json.begin_object().key("keys").begin_array();
  for (const KeyReference& key : keys) {
    json.begin_object().key("key").value(key.name).key("in_litefs").value(key.is_in_litefs);
    json.key("default").value(key.default_value).key("default_note").value(key.default_note);
    json.key("meaning").value(key.meaning).end_object();
  }
  return json.end_array().end_object().take();
}

Result<int> show_config_keys(CliCall& call) {
  if (call.words().size() > 2) return call.wrong("config keys takes one key, section or pattern");
  const std::string pattern = call.words().size() == 2 ? call.words()[1] : "*";
  std::vector<KeyReference> keys;
  std::string text;
  for (const KeyReference& key : key_references()) {
    if (!matches_glob(pattern, key.name) && !matches_glob(pattern + ".*", key.name)) continue;
    keys.push_back(key);
    text += key_reference_text(key);
  }
  if (keys.empty()) {
    return call.wrong_value("no key matches '" + pattern + "'" +
                            did_you_mean(probably_meant(pattern, configuration_keys())));
  }
  call.out() << (call.has("json") ? key_references_json(keys) : text);
  if (!call.out().flush()) return Error(ErrorCode::kIo, "cannot write to standard output");
  return 0;
}

}  // namespace

Result<int> config_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  if (!words.empty() && words[0] == "keys") return show_config_keys(call);
  if (words.empty() || (words[0] != "check" && words[0] != "convert"))
    return call.wrong("config takes check, convert or keys");
  if (words.size() > (call.has("config") ? 1u : 2u)) return call.wrong("config " + words[0] + " takes one file");
  const ConfigSource source{.path = words.size() == 2 ? words[1] : call.value("config"),
                            .expand_variables = !call.has("no-expand-env"),
                            .needs_mount = call.has("mount") || words[0] == "convert",
                            .serves = call.has("serve")};
  const ConfigReport report =
      TRY(words[0] == "check" ? show_config_check(call, source) : show_config_conversion(call, source));
  if (!call.out().flush()) return Error(ErrorCode::kIo, "cannot write to standard output");
  return report.status().ok() ? 0 : kExitFailure;
}

}  // namespace litefs
