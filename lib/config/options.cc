#include "config/options.h"

#include <algorithm>
#include <array>

#include "config/backup_keys.h"
#include "config/changes_keys.h"
#include "config/cluster_keys.h"
#include "config/durability_keys.h"
#include "config/files_keys.h"
#include "config/former_keys.h"
#include "config/hostname.h"
#include "config/layers.h"
#include "config/program_keys.h"
#include "config/proxy_keys.h"
#include "config/security_keys.h"
#include "config/variables.h"

namespace litefs {
namespace {

constexpr const char* kDefaultFuseDir = "/litefs";
constexpr const char* kDefaultDataDir = "/var/lib/litefs";

// Keys whose default does harm where a variable is empty by mistake: a second primary, no data, a promise not kept.
bool needs_value(const std::string& key) {
  return key == "lease.candidate" || key == "lease.type" || key == "data.dir" || key == "fuse.dir" ||
         key == "http.control" || key == "user" || key.starts_with("durability.") || key == "serve.databases" ||
         key == "serve.dir" || key == "files.dir";
}

class Reader : public ValueReader {
 public:
  using ValueReader::ValueReader;

  struct Key {
    const char* name;
    Status (Reader::*set)(const std::string& key, const YamlNode& value);
  };
  static const std::array<Key, 23> kKeys;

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
    program_.finish_choice();
    report(finish_directories());
    report(finish_primary());
    program_.finish();
    report(proxy_.finish());
    cluster_.finish();
    security_.finish(values_);
    backup_.finish(values_);
    durability_.finish();
    finish_port();
    finish_named_settings();
    report(files_.finish());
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
      if (key != "backup" || !backup_.is_switched_off(value)) section(key + ".", value);
      return {};
    }
    if (std::find(names_.begin(), names_.end(), key) == names_.end()) return unknown(prefix, key, entry.line);
    const bool is_emptied = emptied_lines_.contains(entry.line) || emptied_lines_.contains(value.line);
    if (is_absent && needs_value(key) && is_emptied) {
      return at(entry.line, key, "its variable is empty (${NAME:-text} gives a default)");
    }
    // An absent value leaves the default, as in LiteFS.
    if (is_absent) return {};
    values_[key] = value.kind == YamlNode::Kind::kScalar ? value.text : yaml_text(value);
    const auto set_in = [&](auto& owner, const auto& keys) {
      for (const auto& known : keys) {
        if (key == known.name) report((owner.*known.set)(key, value));
      }
    };
    set_in(*this, kKeys);
    set_in(program_, ProgramKeys::keys());
    set_in(cluster_, ClusterKeys::keys());
    set_in(durability_, DurabilityKeys::keys());
    set_in(proxy_, ProxyKeys::keys());
    set_in(security_, SecurityKeys::keys());
    set_in(backup_, BackupKeys::keys());
    set_in(changes_, ChangesKeys::keys());
    set_in(files_, FilesKeys::keys());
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
    for (const std::string& name : names_) {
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

  template <auto field>
  Status set_directory(const std::string& key, const YamlNode& value) {
    std::string plain = TRY(text(key, value));
    if (plain.empty()) return at(value.line, key, "is empty; it names a directory");
    if (absolute(plain) == "/") return at(value.line, key, "'" + plain + "' is the root directory");
    options_.*field = absolute(plain);
    return {};
  }
  template <auto field, auto parse>
  Status set(const std::string& key, const YamlNode& value) {
    options_.*field = TRY(parsed(key, value, parse));
    return {};
  }
  Status set_replica_open(const std::string& key, const YamlNode& value) {
    static constexpr ReplicaOpen kValues[] = {ReplicaOpen::kAuto, ReplicaOpen::kReadOnly, ReplicaOpen::kWritable,
                                              ReplicaOpen::kGuarded};
    options_.fuse_replica_open = kValues[TRY(one_of(key, value, {"auto", "readonly", "writable", "guarded"}))];
    return {};
  }
  Status set_other_files(const std::string& key, const YamlNode& value) {
    static constexpr OtherFiles kValues[] = {OtherFiles::kRefuse, OtherFiles::kLocal};
    options_.fuse_other_files = kValues[TRY(one_of(key, value, {"refuse", "local"}))];
    return {};
  }
  Status set_on_conflict(const std::string& key, const YamlNode& value) {
    static constexpr OnConflict kValues[] = {OnConflict::kRefuse, OnConflict::kFile, OnConflict::kBackup};
    options_.on_conflict = kValues[TRY(one_of(key, value, {"refuse", "file", "backup"}))];
    return {};
  }
  Status set_retention(const std::string& key, const YamlNode& value) {
    const bool is_of_deleted = key == "data.deleted-retention";
    const int64_t ms = TRY(parsed(key, value, parse_duration_ms));
    (is_of_deleted ? options_.deleted_retention_ms : options_.retention_ms) = ms;
    if (is_of_deleted || ms != 0) return {};
    remark(ConfigFinding::Severity::kWarning, key,
           "0 keeps as little as possible, where LiteFS keeps all; for that write 8760h");
    return {};
  }
  Status set_retention_size(const std::string& key, const YamlNode& value) {
    const bool is_of_deleted = key == "data.deleted-retention-size";
    const uint64_t bytes = TRY(parsed(key, value, parse_size_bytes));
    (is_of_deleted ? options_.deleted_retention_bytes : options_.retention_bytes) = bytes;
    if (!is_of_deleted) options_.retention_bytes_given = true;
    return {};
  }
  Status set_monitor_interval(const std::string& key, const YamlNode& value) {
    int64_t ms = TRY(parsed(key, value, parse_duration_ms));
    if (ms < 1000) return at(value.line, key, "is under one second");
    options_.retention_monitor_interval_ms = ms;
    return {};
  }
  Status set_seconds_or_off(const std::string& key, const YamlNode& value) {
    const int64_t ms = TRY(parsed(key, value, parse_duration_ms));
    if (ms != 0 && ms < 1000) return at(value.line, key, "is under one second; 0 switches it off");
    (key == "data.disk-timeout" ? options_.disk_timeout_ms : options_.verify_interval_ms) = ms;
    return {};
  }
  Status set_address(const std::string& key, const YamlNode& value) {
    options_.listens = TRY(text(key, value)) != "none";
    options_.listen = options_.listens ? TRY(parsed(key, value, parse_listen_address)) : HostPort{"localhost", 0};
    return {};
  }
  Status set_control(const std::string& key, const YamlNode& value) {
    options_.http_control = static_cast<HttpControl>(TRY(one_of(key, value, {"all", "local", "none"})));
    return {};
  }
  Status set_hostname(const std::string& key, const YamlNode& value) {
    options_.hostname = TRY(text(key, value));
    const Status fits = check_hostname(options_.hostname);
    return fits.ok() ? fits : at(value.line, key, fits.error().message());
  }
  Status set_advertise_url(const std::string& key, const YamlNode& value) {
    if (value.kind == YamlNode::Kind::kScalar && value.text.empty()) return {};
    options_.primary = TRY(parsed(key, value, parse_http_url));
    return {};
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

  Status finish_primary() {
    if (options_.hostname.empty()) options_.hostname = context_.hostname;
    if (!options_.primary.host.empty() || is_wrong("lease.type") || is_wrong("replication.source")) return {};
    if (!options_.candidate && !options_.lease.elects() && options_.source_url.empty()) {
      return as_missing(at(line_of("lease"), "lease.advertise-url",
                           "is missing; a replica finds the primary by it, as http://host:20202"));
    }
    options_.primary = {options_.hostname, options_.listen.port};
    return {};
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
    const auto is_durability = [](const auto& value) { return value.first.starts_with("durability."); };
    options_.is_candidate_by_url = !options_.lease.elects() && has_url && !has_candidate;
    options_.named = {.lease = values_.contains("lease.type"),
                      .role = has_url || has_candidate,
                      .cluster = values_.contains("cluster.id"),
                      .durability = options_.backup.is_on() || std::ranges::any_of(values_, is_durability),
                      .no_port = values_.contains("http.addr") && !options_.listens};
  }

  const std::vector<std::string> names_ = configuration_keys();
  std::set<int> emptied_lines_;  // where a variable has left nothing
  std::map<std::string, std::string> values_;
  Options options_;
  ProgramKeys program_{*this, options_};
  ClusterKeys cluster_{*this, options_};
  DurabilityKeys durability_{*this, options_};
  ProxyKeys proxy_{*this, options_};
  SecurityKeys security_{*this, options_};
  BackupKeys backup_{*this, options_};
  ChangesKeys changes_{*this, options_};
  FilesKeys files_{*this, options_};
};

const std::array<Reader::Key, 23> Reader::kKeys = {{
    {"fuse.dir", &Reader::set_directory<&Options::fuse_dir>},
    {"fuse.allow-other", &Reader::set<&Options::fuse_allow_other, parse_bool>},
    {"fuse.uid", &Reader::set<&Options::fuse_uid, parse_owner_id>},
    {"fuse.gid", &Reader::set<&Options::fuse_gid, parse_owner_id>},
    {"fuse.mode", &Reader::set<&Options::fuse_mode, parse_file_mode>},
    {"fuse.replica-open", &Reader::set_replica_open},
    {"fuse.other-files", &Reader::set_other_files},
    {"data.dir", &Reader::set_directory<&Options::data_dir>},
    {"data.retention", &Reader::set_retention},
    {"data.retention-size", &Reader::set_retention_size},
    {"data.retention-monitor-interval", &Reader::set_monitor_interval},
    {"data.deleted-retention", &Reader::set_retention},
    {"data.deleted-retention-size", &Reader::set_retention_size},
    {"data.verify-interval", &Reader::set_seconds_or_off},
    {"data.disk-timeout", &Reader::set_seconds_or_off},
    {"data.on-conflict", &Reader::set_on_conflict},
    {"http.addr", &Reader::set_address},
    {"http.peers", &Reader::set<&Options::takes_peers, parse_bool>},
    {"http.control", &Reader::set_control},
    {"lease.hostname", &Reader::set_hostname},
    {"lease.advertise-url", &Reader::set_advertise_url},
    {"lease.candidate", &Reader::set<&Options::candidate, parse_bool>},
    {"lease.primary-wait", &Reader::set<&Options::primary_wait_ms, parse_duration_ms>},
}};

}  // namespace

bool is_inside(const std::string& path, const std::string& directory) {
  return path == directory || (path.size() > directory.size() && path[directory.size()] == '/' &&
                               path.compare(0, directory.size(), directory) == 0);
}

std::vector<std::string> configuration_keys() {
  std::vector<std::string> names;
  const auto add = [&](const auto& keys) {
    for (const auto& key : keys) names.push_back(key.name);
  };
  add(Reader::kKeys);
  add(ProgramKeys::keys());
  add(ClusterKeys::keys());
  add(DurabilityKeys::keys());
  add(ProxyKeys::keys());
  add(SecurityKeys::keys());
  add(BackupKeys::keys());
  add(FilesKeys::keys());
  add(ChangesKeys::keys());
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
