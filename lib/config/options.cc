#include "config/options.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <map>

#include "config/cluster_keys.h"
#include "config/proxy_keys.h"

namespace litefs {
namespace {

// Known to LiteFS, and not here yet. A section stands for everything below it.
struct MissingKey {
  const char* key;
  const char* what;
};
constexpr MissingKey kMissingKeys[] = {
    {"backup", "is LiteFS's backup client, which liblitefs does not have yet"},
    {"tracing", "is LiteFS's trace log, which liblitefs does not have"},
};

// Switches of LiteFS that liblitefs has in one position only: given so they are accepted, else they are errors.
struct FixedSwitch {
  const char* key;
  bool value;
  const char* why;
};
constexpr FixedSwitch kFixedSwitches[] = {
    {"exit-on-error", true, "litefs always ends when it cannot start"},
    {"skip-sync", false, "exec always waits until a replica has what its primary has"},
    {"strict-verify", false, "every page is verified already, and there is no stricter mode"},
    {"fuse.debug", false, "there is no log of single FUSE requests"},
    {"data.compress", true, "change records are always compressed"},
};

// It has over 30 functions, as each key has its own.
class Reader : public ValueReader {
 public:
  using ValueReader::ValueReader;

  Result<Options> read(const YamlNode& root) {
    if (root.kind != YamlNode::Kind::kNull && root.kind != YamlNode::Kind::kMap) {
      return at(root.line, "", "the file must hold keys, as in 'fuse:'");
    }
    TRY(section("", root));
    TRY(finish());
    return std::move(options_);
  }

 private:
  using Setter = Status (Reader::*)(const std::string& key, const YamlNode& value);
  struct Key {
    const char* name;
    Setter set;
  };
  static const std::array<Key, 22> kKeys;
  static constexpr const char* kSections[] = {"fuse",       "data",       "http",         "lease",
                                              "lease.raft", "lease.etcd", "lease.consul", "replication",
                                              "durability", "log",        "proxy"};

  Status section(const std::string& prefix, const YamlNode& node) {
    for (const YamlNode::Entry& entry : node.entries) {
      std::string key = prefix + entry.key;
      auto [first, fresh] = lines_.emplace(key, entry.line);
      if (!fresh) {
        return at(entry.line, key, "given twice, first on line " + std::to_string(first->second));
      }
      TRY(one(prefix, key, entry));
    }
    return {};
  }

  Status one(const std::string& prefix, const std::string& key, const YamlNode::Entry& entry) {
    const YamlNode& value = entry.value;
    for (const MissingKey& missing : kMissingKeys) {
      // "backup:" with nothing in it asks for nothing.
      if (key == missing.key && value.kind == YamlNode::Kind::kNull) return {};
      if (key == missing.key) {
        return at(entry.line, "", "'" + key + "' " + missing.what);
      }
    }
    for (const char* name : kSections) {
      if (key != name) continue;
      if (value.kind == YamlNode::Kind::kNull) return {};
      if (value.kind == YamlNode::Kind::kMap) return section(key + ".", value);
      return at(entry.line, key, "must hold keys of its own, indented below it");
    }
    for (const FixedSwitch& fixed : kFixedSwitches) {
      if (key == fixed.key) return set_fixed(fixed, value);
    }
    for (const Key& known : kKeys) {
      if (key != known.name) continue;
      // An absent value leaves the default, as in LiteFS.
      if (value.kind == YamlNode::Kind::kNull) return {};
      return (this->*known.set)(key, value);
    }
    for (const ClusterKeys::Key& known : ClusterKeys::keys()) {
      if (key == known.name) return value.kind == YamlNode::Kind::kNull ? Status() : (cluster_.*known.set)(key, value);
    }
    for (const ProxyKeys::Key& known : ProxyKeys::keys()) {
      if (key == known.name) return value.kind == YamlNode::Kind::kNull ? Status() : (proxy_.*known.set)(key, value);
    }
    return unknown(prefix, key, entry);
  }

  Status unknown(const std::string& prefix, const std::string& key, const YamlNode::Entry& entry) {
    std::vector<std::string> names, allowed;
    for (const Key& known : kKeys) names.push_back(known.name);
    for (const ClusterKeys::Key& known : ClusterKeys::keys()) names.push_back(known.name);
    for (const ProxyKeys::Key& known : ProxyKeys::keys()) names.push_back(known.name);
    for (std::string name : names) {
      if (name.rfind(prefix, 0) != 0) continue;
      name = name.substr(prefix.size());
      name = name.substr(0, name.find('.'));
      if (std::find(allowed.begin(), allowed.end(), name) == allowed.end()) allowed.push_back(name);
    }
    std::string list;
    for (const std::string& name : allowed) list += (list.empty() ? "" : ", ") + name;
    return at(entry.line, key,
              "no such key; " + (prefix.empty() ? "at the top level" : "below " + prefix.substr(0, prefix.size() - 1)) +
                  " there are " + list);
  }

  Result<std::string> directory(const std::string& key, const YamlNode& value) {
    std::string plain = TRY(text(key, value));
    if (plain.empty()) return at(value.line, key, "is empty; it names a directory");
    std::filesystem::path path = std::filesystem::path(context_.working_directory) / plain;
    std::string normal = path.lexically_normal().string();
    while (normal.size() > 1 && normal.back() == '/') normal.pop_back();
    if (normal == "/") return at(value.line, key, "'" + plain + "' is the root directory");
    return normal;
  }

  Status set_fixed(const FixedSwitch& fixed, const YamlNode& value) {
    if (value.kind == YamlNode::Kind::kNull) return {};
    if (TRY(parsed(fixed.key, value, parse_bool)) == fixed.value) return {};
    return at(value.line, fixed.key, std::string(fixed.value ? "false" : "true") + " is not supported: " + fixed.why);
  }

  Status set_fuse_dir(const std::string& key, const YamlNode& value) {
    options_.fuse_dir = TRY(directory(key, value));
    return {};
  }
  Status set_allow_other(const std::string& key, const YamlNode& value) {
    options_.fuse_allow_other = TRY(parsed(key, value, parse_bool));
    return {};
  }
  Status set_uid(const std::string& key, const YamlNode& value) {
    options_.fuse_uid = TRY(parsed(key, value, parse_owner_id));
    return {};
  }
  Status set_gid(const std::string& key, const YamlNode& value) {
    options_.fuse_gid = TRY(parsed(key, value, parse_owner_id));
    return {};
  }
  Status set_mode(const std::string& key, const YamlNode& value) {
    options_.fuse_mode = TRY(parsed(key, value, parse_file_mode));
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
  Status set_data_dir(const std::string& key, const YamlNode& value) {
    options_.data_dir = TRY(directory(key, value));
    return {};
  }
  Status set_retention(const std::string& key, const YamlNode& value) {
    options_.retention_ms = TRY(parsed(key, value, parse_duration_ms));
    return {};
  }
  Status set_retention_size(const std::string& key, const YamlNode& value) {
    options_.retention_bytes = TRY(parsed(key, value, parse_size_bytes));
    options_.retention_bytes_given = true;
    return {};
  }
  Status set_monitor_interval(const std::string& key, const YamlNode& value) {
    int64_t ms = TRY(parsed(key, value, parse_duration_ms));
    if (ms < 1000) return at(value.line, key, "is under one second");
    options_.retention_monitor_interval_ms = ms;
    return {};
  }
  Status set_listen(const std::string& key, const YamlNode& value) {
    options_.listen = TRY(parsed(key, value, parse_listen_address));
    return {};
  }
  Status set_control(const std::string& key, const YamlNode& value) {
    options_.http_control = static_cast<HttpControl>(TRY(one_of(key, value, {"all", "local", "none"})));
    return {};
  }
  Status set_hostname(const std::string& key, const YamlNode& value) {
    options_.hostname = TRY(text(key, value));
    if (options_.hostname.size() > 255) return at(value.line, key, "is longer than 255 characters");
    for (char c : options_.hostname) {
      // It is shown in `.primary`, one line, and in tables.
      if (c <= ' ' || c == 127) return at(value.line, key, "has a space or a control character");
    }
    return {};
  }
  Status set_advertise_url(const std::string& key, const YamlNode& value) {
    options_.primary = TRY(parsed(key, value, parse_http_url));
    return {};
  }
  Status set_candidate(const std::string& key, const YamlNode& value) {
    options_.candidate = TRY(parsed(key, value, parse_bool));
    return {};
  }
  Status set_primary_wait(const std::string& key, const YamlNode& value) {
    options_.primary_wait_ms = TRY(parsed(key, value, parse_duration_ms));
    return {};
  }
  Status set_log_level(const std::string& key, const YamlNode& value) {
    static constexpr LogLevel kValues[] = {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarning, LogLevel::kError};
    options_.log_level = kValues[TRY(one_of(key, value, {"debug", "info", "warn", "error"}))];
    return {};
  }
  Status set_log_format(const std::string& key, const YamlNode& value) {
    TRY(one_of(key, value, {"text"}));
    return {};
  }
  Status set_log_debug(const std::string& key, const YamlNode& value) {
    debug_ = TRY(parsed(key, value, parse_bool));
    return {};
  }
  Status set_log_timestamp(const std::string& key, const YamlNode& value) {
    options_.log_timestamps = TRY(parsed(key, value, parse_bool));
    return {};
  }

  Status set_exec(const std::string& key, const YamlNode& value) {
    if (value.kind != YamlNode::Kind::kList) return add_command(key, value, false);
    for (const YamlNode& item : value.items) {
      if (item.kind != YamlNode::Kind::kMap) {
        return at(item.line, key, "an item of the list is written '- cmd: …'");
      }
      const YamlNode::Entry* cmd = nullptr;
      const YamlNode::Entry* if_candidate = nullptr;
      for (const YamlNode::Entry& entry : item.entries) {
        const YamlNode::Entry** slot = entry.key == "cmd"            ? &cmd
                                       : entry.key == "if-candidate" ? &if_candidate
                                                                     : nullptr;
        if (!slot) {
          return at(entry.line, key + "." + entry.key, "no such key; an item has cmd and if-candidate");
        }
        if (*slot) return at(entry.line, key + "." + entry.key, "given twice in one item");
        *slot = &entry;
      }
      if (!cmd) return at(item.line, key, "an item has no cmd");
      bool only = if_candidate && if_candidate->value.kind != YamlNode::Kind::kNull &&
                  TRY(parsed(key + ".if-candidate", if_candidate->value, parse_bool));
      TRY(add_command(key + ".cmd", cmd->value, only));
    }
    return {};
  }

  Status add_command(const std::string& key, const YamlNode& value, bool if_candidate) {
    ExecCommand command;
    command.argv = TRY(parsed(key, value, split_words));
    command.if_candidate = if_candidate;
    if (command.argv.empty()) {
      // `exec: ${CMD:-}` is the way to have a command only where CMD is set.
      if (key == "exec") return {};
      return at(value.line, key, "is empty");
    }
    options_.exec.push_back(std::move(command));
    return {};
  }

  Status finish() {
    if (options_.fuse_dir.empty() && context_.needs_mount) {
      return at(line_of("fuse"), "fuse.dir", "is missing; it names the directory to mount on");
    }
    if (options_.data_dir.empty()) {
      return at(line_of("data"), "data.dir", "is missing; it names the directory that keeps the data");
    }
    const bool mounts = !options_.fuse_dir.empty();
    if (mounts && is_inside(options_.data_dir, options_.fuse_dir)) {
      return at(line_of("data.dir"), "data.dir",
                options_.data_dir + " lies in fuse.dir, " + options_.fuse_dir + ", and the mount would hide it");
    }
    if (mounts && is_inside(options_.fuse_dir, options_.data_dir)) {
      return at(line_of("fuse.dir"), "fuse.dir",
                options_.fuse_dir + " lies in data.dir, " + options_.data_dir + "; it must be a directory apart");
    }
    if (options_.hostname.empty()) options_.hostname = context_.hostname;
    if (options_.primary.host.empty()) {
      if (!options_.candidate && !options_.lease.elects() && options_.source_url.empty()) {
        return at(line_of("lease"), "lease.advertise-url",
                  "is missing; a replica finds the primary by it, as http://host:20202");
      }
      options_.primary = {options_.hostname, options_.listen.port};
    }
    if (debug_ && line_of("log.level") != 0 && options_.log_level != LogLevel::kDebug) {
      return at(line_of("log.debug"), "log.debug", "contradicts log.level");
    }
    if (debug_) options_.log_level = LogLevel::kDebug;
    TRY(proxy_.finish());
    return cluster_.finish();
  }

  Options options_;
  ClusterKeys cluster_{*this, options_};
  ProxyKeys proxy_{*this, options_};
  bool debug_ = false;
};

const std::array<Reader::Key, 22> Reader::kKeys = {{
    {"exec", &Reader::set_exec},
    {"fuse.dir", &Reader::set_fuse_dir},
    {"fuse.allow-other", &Reader::set_allow_other},
    {"fuse.uid", &Reader::set_uid},
    {"fuse.gid", &Reader::set_gid},
    {"fuse.mode", &Reader::set_mode},
    {"fuse.replica-open", &Reader::set_replica_open},
    {"fuse.other-files", &Reader::set_other_files},
    {"data.dir", &Reader::set_data_dir},
    {"data.retention", &Reader::set_retention},
    {"data.retention-size", &Reader::set_retention_size},
    {"data.retention-monitor-interval", &Reader::set_monitor_interval},
    {"http.addr", &Reader::set_listen},
    {"http.control", &Reader::set_control},
    {"lease.hostname", &Reader::set_hostname},
    {"lease.advertise-url", &Reader::set_advertise_url},
    {"lease.candidate", &Reader::set_candidate},
    {"lease.primary-wait", &Reader::set_primary_wait},
    {"log.level", &Reader::set_log_level},
    {"log.format", &Reader::set_log_format},
    {"log.debug", &Reader::set_log_debug},
    {"log.timestamp", &Reader::set_log_timestamp},
}};

}  // namespace

bool is_inside(const std::string& path, const std::string& directory) {
  return path == directory || (path.size() > directory.size() && path[directory.size()] == '/' &&
                               path.compare(0, directory.size(), directory) == 0);
}

Result<Options> parse_options(const std::string& text, const std::string& file_name, const OptionsContext& context) {
  CHECK(!context.hostname.empty());
  YamlNode root = TRY(parse_yaml(text, file_name));
  return Reader(file_name, context).read(root);
}

}  // namespace litefs
