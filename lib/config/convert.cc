#include "config/convert.h"

#include <algorithm>

#include "config/former_keys.h"
#include "config/variables.h"
#include "config/yaml_tree.h"

namespace litefs {
namespace {

auto entry_named(YamlNode& map, std::string_view name) {
  return std::find_if(map.entries.begin(), map.entries.end(), [&](const auto& entry) { return entry.key == name; });
}

// Removes a key such as "a.b", and the sections that it leaves empty.
std::optional<YamlNode::Entry> take_key(YamlNode& map, std::string_view key) {
  const size_t dot = key.find('.');
  const auto entry = entry_named(map, key.substr(0, dot));
  if (entry == map.entries.end()) return std::nullopt;
  std::optional<YamlNode::Entry> taken = dot == key.npos ? *entry : take_key(entry->value, key.substr(dot + 1));
  if (taken && (dot == key.npos || entry->value.entries.empty())) map.entries.erase(entry);
  return taken;
}

class Conversion {
 public:
  using Severity = ConfigFinding::Severity;
  explicit Conversion(YamlNode& root) : root_(root) {}

  // Returns a finding for each change.
  std::vector<ConfigFinding> run() {
    const int static_line = std::max(line_of("static"), line_of("lease.static"));
    const int consul_line = line_of("consul");
    const bool was_static = static_line != 0;
    if (was_static && root_.find("candidate")) leave_out("candidate", "static.primary says which node is the primary");
    for (const FormerKey& former : kFormerKeys) {
      const std::optional<YamlNode::Entry> entry = take_key(root_, former.name);
      if (!entry) continue;
      changes_.push_back(
          {Severity::kNote, entry->line, std::string(former.name), std::string("has become ") + former.now});
      if (former.lease_type) keep_default("lease.type", former.lease_type, entry->line);
      if (entry->value.kind != YamlNode::Kind::kNull) put_key(root_, former.now, entry->value);
    }
    // The present default would make a primary of each replica.
    if (was_static) keep_default("lease.candidate", "false", static_line);
    if (consul_line != 0) keep_default("lease.consul.key", "litefs/primary", consul_line);
    const YamlNode* backup_type = root_.find("backup.type");
    if (backup_type && backup_type->text == "litefs-cloud") {
      leave_out("backup", std::string("no backups are made until you ") + kInPlaceOfCloud);
    }
    return std::move(changes_);
  }

 private:
  // 0: there is no such key.
  int line_of(const std::string& key) const {
    const YamlNode* value = root_.find(key);
    return value ? value->line : 0;
  }

  // `line` is that of what has implied the default. The check takes a key without a line for one that is missing.
  void keep_default(const std::string& key, const std::string& text, int line) {
    if (root_.kind != YamlNode::Kind::kMap || root_.find(key)) return;
    YamlNode value;
    value.kind = YamlNode::Kind::kScalar;
    value.line = line;
    value.text = text;
    put_key(root_, key, value);
    changes_.push_back({Severity::kNote, 0, key, "is now written out as " + text + ", which the old file implied"});
  }

  void leave_out(const std::string& key, const std::string& why) {
    if (auto entry = take_key(root_, key))
      changes_.push_back({Severity::kWarning, entry->line, key, "left out: " + why});
  }

  YamlNode& root_;
  std::vector<ConfigFinding> changes_;
};

void note_differences(const YamlNode& root, ConfigReport& report) {
  const auto note = [&](const std::string& key, const std::string& message) {
    const YamlNode* value = root.find(key);
    report.findings.push_back({ConfigFinding::Severity::kNote, value ? value->line : 0, key, message});
  };
  note("data.dir", "LiteFS's data has another form: move it aside, then bring it in by 'litefs migrate OLD'");
  if (report.options.lease.type == LeaseType::kConsul) {
    note("lease.consul.key", "nodes of LiteFS cannot be in one cluster with these: stop all of them first");
  } else if (root.find("lease.hostname") && !report.options.lease.elects()) {
    note("lease.hostname", "is each node's own name here; with LiteFS's static lease it was the primary's");
  }
}

}  // namespace

void put_key(YamlNode& map, std::string_view key, const YamlNode& value) {
  map.kind = YamlNode::Kind::kMap;
  const size_t dot = key.find('.');
  const std::string name(key.substr(0, dot));
  if (dot == key.npos) return map.entries.push_back({name, value.line, value});
  auto entry = entry_named(map, name);
  if (entry == map.entries.end() || entry->value.kind == YamlNode::Kind::kScalar || !entry->value.items.empty()) {
    entry = map.entries.insert(map.entries.end(), {name, value.line, YamlNode()});
  }
  put_key(entry->value, key.substr(dot + 1), value);
}

Result<ConvertedConfig> convert_config(const std::string& text, const std::string& file_name,
                                       const OptionsContext& context) {
  if (text.empty()) return check_options(text, file_name, context).status().error();
  YamlNode root = TRY(parse_yaml(expand_file(text, nullptr).text, file_name));
  const std::vector<ConfigFinding> changes = Conversion(root).run();
  ConvertedConfig converted{changes.empty() ? text : as_written(yaml_text(root)),
                            check_without_variables(root, file_name, context)};
  std::vector<ConfigFinding>& findings = converted.report.findings;
  findings.insert(findings.end(), changes.begin(), changes.end());
  note_differences(root, converted.report);
  converted.report.sort_findings();
  return converted;
}

}  // namespace litefs
