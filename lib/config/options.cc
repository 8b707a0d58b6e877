#include "config/options.h"

#include <map>
#include <set>
#include <utility>

#include "base/check.h"
#include "config/former_keys.h"
#include "config/key_table.h"
#include "config/layers.h"
#include "config/report.h"
#include "config/security_keys.h"
#include "config/value_reader.h"
#include "config/variables.h"
#include "config/yaml_tree.h"

namespace litefs {
namespace {

class Reader : public ValueReader {
 public:
  using ValueReader::ValueReader;

  ConfigReport read(const std::string& text) {
    const std::optional<YamlNode> root = parse(text, 0);
    return root ? read_tree(*root) : result();
  }

  ConfigReport read(const ConfigLayers& layers, std::map<std::string, int>& key_lines) {
    YamlNode root;
    for (size_t i = 0; i < layers.texts.size(); ++i) {
      std::optional<YamlNode> part = parse(layers.texts[i].text, ConfigLayers::lines_before(i));
      if (!part) return result();
      const bool has_keys = part->kind == YamlNode::Kind::kNull || part->kind == YamlNode::Kind::kMap;
      if (!has_keys) return read_tree(*part);
      i == 0 ? void(root = std::move(*part)) : lay_over(root, *part);
    }
    layers.apply_settings(root);
    ConfigReport done = read_tree(root);
    key_lines = lines_;
    return done;
  }

  ConfigReport read_without_variables(const YamlNode& root) {
    knows_variables_ = false;
    return read_tree(root);
  }

  ConfigReport read_tree(const YamlNode& root) {
    CHECK(!context_.hostname.empty());
    if (root.kind != YamlNode::Kind::kNull && root.kind != YamlNode::Kind::kMap) {
      report(at(root.line, "", "the file must hold keys, as in 'fuse:'"));
    }
    section("", root);
    options_.takes_peers = options_.takes_peers && options_.listens;
    // Each step may rely on the defaults that the steps before it have derived.
    finish_serve_keys(*this, options_);
    report(finish_directories());
    finish_retention();
    report(finish_node_address(*this, options_));
    finish_application_keys(*this, options_);
    finish_log_level();
    finish_program_keys(*this, options_);
    report(finish_proxy_keys(*this, options_));
    finish_lease_keys(*this, options_);
    finish_security_keys(*this, options_.security);
    finish_backup_keys(*this, options_);
    finish_durability_keys(*this, options_);
    finish_port();
    finish_named_settings();
    report(finish_files_keys(*this, options_));
    return result();
  }

 private:
  // Nothing: it is no YAML, which has been reported.
  std::optional<YamlNode> parse(const std::string& text, int lines_before) {
    // As after `litefs config convert FILE > FILE`. The defaults would make a primary of any node.
    if (text.empty()) report(at(0, "", "the file is empty; 'litefs help mount' shows a first one"));
    ExpandedFile file;
    file.text = text;
    if (context_.variable) file = expand_file(text, variables());
    for (int& line : file.source_lines) line += lines_before;
    for (const int line : file.emptied_lines) emptied_lines_.insert(line + lines_before);
    Result<YamlNode> root = parse_yaml(file.text, file_name_, file.source_lines);
    if (root.ok()) {
      put_values_back(file, root.value());
      return std::move(root).value();
    }
    for (const auto& [line, message] : file.failures) report(at(line + lines_before, "", message));
    report(root.error());
    return std::nullopt;
  }

  ConfigReport result() {
    ConfigReport done{file_name_, std::move(options_), std::move(findings_), std::move(values_)};
    done.sort_findings();
    return done;
  }

  void section(const std::string& prefix, const YamlNode& node) {
    for (const YamlNode::Entry& entry : node.entries) {
      const std::string key = prefix + as_written(entry.key);
      auto [first, fresh] = lines_.emplace(key, entry.line);
      const int first_line = first->second % ConfigLayers::kLinesEach;
      report(fresh ? one(prefix, key, entry)
                   : at(entry.line, key, "given twice, first on line " + std::to_string(first_line)));
    }
  }

  Status one(const std::string& prefix, const std::string& key, const YamlNode::Entry& entry) {
    const YamlNode& value = entry.value;
    const bool is_absent = value.kind == YamlNode::Kind::kNull;
    if (is_section_key(key)) {
      if (value.kind == YamlNode::Kind::kScalar) TRY(text(key, value));  // a variable may be what is wrong
      if (!is_absent && value.kind != YamlNode::Kind::kMap)
        return at(entry.line, key, "must hold keys of its own, indented below it");
      if (key != "backup" || begin_backup_section({*this, key, value}, options_.backup)) section(key + ".", value);
      return {};
    }
    const KeyReference* known = find_key(key);
    if (!known) return unknown(prefix, key, entry.line);
    const bool is_emptied = emptied_lines_.contains(entry.line) || emptied_lines_.contains(value.line);
    if (is_absent && known->refuses_empty_variable && is_emptied) {
      return at(entry.line, key, "its variable is empty (${NAME:-text} gives a default)");
    }
    // An absent value leaves the default, as in LiteFS.
    if (is_absent) return {};
    values_[key] = value.kind == YamlNode::Kind::kScalar ? value.text : yaml_text(value);
    if (!known->is_deferred) return read_key({*this, key, value}, options_);
    deferred_values_[key] = &value;
    return {};
  }

  Status unknown(const std::string& prefix, const std::string& key, int line) {
    for (const FormerKey& former : kFormerKeys) {
      if (key != former.name) continue;
      wrong_keys_.insert(former.now);
      return at(
          line, key,
          "is called " + std::string(former.now) + " since LiteFS 0.3; 'litefs config convert' rewrites the file");
    }
    const std::string word = key.substr(prefix.size());
    std::vector<std::string> allowed, elsewhere;
    std::string list;
    for (const std::string& name : configuration_keys()) {
      if (name == word || name.ends_with("." + word)) elsewhere.push_back(name);
      if (!name.starts_with(prefix)) continue;
      const std::string part = name.substr(prefix.size(), name.find('.', prefix.size()) - prefix.size());
      if (std::find(allowed.begin(), allowed.end(), part) != allowed.end()) continue;
      allowed.push_back(part);
      list += (list.empty() ? "" : ", ") + part;
    }
    std::string meant = key == "mount" ? "fuse" : probably_meant(word, allowed);
    meant = !meant.empty() ? prefix + meant : elsewhere.size() == 1 ? elsewhere[0] : "";
    if (!meant.empty() || list.empty()) return at(line, key, "no such key" + did_you_mean(meant));
    const std::string place = prefix.empty() ? "at the top level" : "below " + prefix.substr(0, prefix.size() - 1);
    return at(line, key, "no such key; " + place + " there are " + list);
  }

  Status finish_directories() {
    if (is_wrong("fuse.dir") || is_wrong("data.dir")) return {};
    if (options_.fuse_dir.empty() && context_.needs_mount) options_.fuse_dir = kDefaultFuseDir;
    if (options_.data_dir.empty()) options_.data_dir = kDefaultDataDir;
    if (options_.fuse_dir.empty()) return {};
    if (is_inside(options_.data_dir, options_.fuse_dir)) {
      return at(line_of("data.dir"), "data.dir",
                options_.data_dir + " lies in fuse.dir, " + options_.fuse_dir +
                    ", and the mount would hide it; name a directory apart, as " + options_.fuse_dir + "-data");
    }
    if (is_inside(options_.fuse_dir, options_.data_dir)) {
      return at(line_of("fuse.dir"), "fuse.dir",
                options_.fuse_dir + " lies in data.dir, " + options_.data_dir + "; it must be a directory apart");
    }
    return {};
  }

  void finish_retention() {
    options_.retention_bytes_given = has_value("data.retention-size");
    if (options_.retention_ms == 0)
      warn("data.retention", "0 keeps as little as possible, where LiteFS keeps all; for that write 8760h");
  }

  void finish_log_level() {
    if (!options_.has_debug_switch) return;
    if (has("log.level") && options_.log_level != LogLevel::kDebug) refuse("log.debug", "contradicts log.level");
    options_.log_level = LogLevel::kDebug;
  }

  // A secret, or its explicit absence, says that other machines are to reach the node.
  void finish_port() {
    const SecurityOptions& security = options_.security;
    const bool has_peers = options_.lease.elects() || !options_.candidate || values_.contains("lease.advertise-url") ||
                           (values_.contains("http.peers") && options_.takes_peers) ||
                           options_.durability.waits_for_replicas();
    if (has_peers || values_.contains("http.addr") || security.is_on() || security.is_insecure) return;
    options_.listens = options_.takes_peers = false;
    options_.listen.host = "localhost";
  }

  void finish_named_settings() {
    const bool has_url = values_.contains("lease.advertise-url") && !values_.at("lease.advertise-url").empty();
    const bool has_candidate = values_.contains("lease.candidate");
    options_.is_candidate_by_url = !options_.lease.elects() && has_url && !has_candidate;
    options_.named = {.lease = values_.contains("lease.type"),
                      .role = has_url || has_candidate,
                      .cluster = values_.contains("cluster.id"),
                      .durability = options_.backup.is_on() || has_value_below("durability"),
                      .no_port = values_.contains("http.addr") && !options_.listens};
  }

  std::set<int> emptied_lines_;  // where a variable has left nothing
  Options options_ = default_options();
};

}  // namespace

Status parser::node_directory(const KeyValue& value, std::string& directory) {
  const std::string path = TRY(value.text());
  if (path.empty()) return value.wrong("is empty; it names a directory");
  if (value.reader.absolute(path) == "/") return value.wrong("'" + path + "' is the root directory");
  directory = value.reader.absolute(path);
  return {};
}

Status parser::http_address(const KeyValue& value, Options& options) {
  options.listens = TRY(value.text()) != "none";
  options.listen = options.listens ? TRY(value.parsed(parse_listen_address)) : HostPort{"localhost", 0};
  return {};
}

bool is_inside(const std::string& path, const std::string& directory) {
  return path == directory || (path.size() > directory.size() && path[directory.size()] == '/' &&
                               path.compare(0, directory.size(), directory) == 0);
}

std::vector<std::string> configuration_keys() {
  std::vector<std::string> names;
  for (const KeyReference& key : key_references()) names.emplace_back(key.name);
  return names;
}

ConfigReport check_options(const std::string& text, const std::string& file_name, const OptionsContext& context) {
  return Reader(file_name, context).read(text);
}

ConfigReport check_layers(const ConfigLayers& layers, const OptionsContext& context,
                          std::map<std::string, int>& key_lines) {
  return Reader("options", context).read(layers, key_lines);
}

ConfigReport check_tree(const YamlNode& root, const std::string& file_name, const OptionsContext& context) {
  return Reader(file_name, context).read_tree(root);
}

ConfigReport check_without_variables(const YamlNode& root, const std::string& file_name,
                                     const OptionsContext& context) {
  return Reader(file_name, context).read_without_variables(root);
}

Result<Options> parse_options(const std::string& text, const std::string& file_name, const OptionsContext& context) {
  ConfigReport report = check_options(text, file_name, context);
  TRY(report.status());
  return std::move(report.options);
}

}  // namespace litefs
