#include "config/litestream/litestream_config.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <ranges>
#include <set>

#include "base/text.h"
#include "config/values.h"
#include "config/variables.h"
#include "config/yaml_tree.h"

namespace litefs {
namespace {

using Severity = ConfigFinding::Severity;
using KeyNames = std::map<std::string_view, std::string_view>;

constexpr int64_t kDurationMaxMs = 3'600'000;  // of backup.interval and backup.stop-timeout
constexpr const char* kRetentionForEver = "36500d";

// A replica's keys, which release 0.5 also takes at the top level, and ours for them.
const KeyNames kStoreKeys = {{"access-key-id", "backup.access-key-id"},
                             {"on-conflict", "data.on-conflict"},  // not Litestream's
                             {"secret-access-key", "backup.secret-access-key"},
                             {"region", "backup.region"},
                             {"endpoint", "backup.endpoint"},
                             {"force-path-style", "backup.path-style"},
                             {"ca-file", "backup.ca-file"},
                             {"sse-kms-key-id", "backup.sse-kms-key-id"},
                             {"account-name", "backup.account-name"},
                             {"account-key", "backup.account-key"},
                             {"sas-token", "backup.sas-token"},
                             {"sync-interval", "backup.interval"},
                             {"retention", "backup.retention"}};
const KeyNames kProcessKeys = {{"exec", "exec"},
                               {"addr", "http.addr"},
                               {"heartbeat-url", "backup.heartbeat-url"},
                               {"heartbeat-interval", "backup.heartbeat-interval"},
                               {"logging.type", "log.format"},
                               {"snapshot.retention", "backup.retention"}};
// What they tune is done here in another way, and nothing is promised by them that is not kept.
const std::set<std::string_view> kNeedlessKeys = {"name",
                                                  "snapshot-interval",
                                                  "snapshot.interval",
                                                  "retention-check-interval",
                                                  "validation-interval",
                                                  "validation.interval",
                                                  "levels",
                                                  "l0-retention",
                                                  "l0-retention-check-interval",
                                                  "monitor-interval",
                                                  "checkpoint-interval",
                                                  "busy-timeout",
                                                  "min-checkpoint-page-count",
                                                  "max-checkpoint-page-count",
                                                  "truncate-page-n",
                                                  "meta-path",
                                                  "watch",
                                                  "restore-if-db-not-exists",
                                                  "part-size",
                                                  "concurrency",
                                                  "sign-payload",
                                                  "sign-accept-encoding",
                                                  "require-content-md5",
                                                  "put-object-content-md5",
                                                  "shutdown-sync-interval",
                                                  "socket.enabled",
                                                  "socket.path",
                                                  "socket.permissions",
                                                  "logging.stderr",
                                                  "logging.source"};
// To go on without them would store the data less protected than the file asks.
const std::set<std::string_view> kEncryptionKeys = {"age", "sse-customer-algorithm", "sse-customer-key",
                                                    "sse-customer-key-path"};

YamlNode scalar_at(int line, std::string text) {
  YamlNode node;
  node.kind = YamlNode::Kind::kScalar;
  node.line = line;
  node.text = std::move(text);
  return node;
}

YamlNode list_at(int line) {
  YamlNode node;
  node.kind = YamlNode::Kind::kList;
  node.line = line;
  return node;
}

bool is_empty(const YamlNode& value) { return value.text.empty() && value.items.empty() && value.entries.empty(); }

std::string text_of(const YamlNode& map, const std::string& key) {
  const YamlNode* value = map.find(key);
  return value ? value->text : "";
}

bool has_variable(const std::string& text) { return as_written(text) != text; }

// Nothing: it is no duration, or is still a variable.
std::optional<int64_t> duration_of(const YamlNode& value) {
  const Result<int64_t> ms = parse_duration_ms(value.text);
  return ms.ok() ? std::optional(ms.value()) : std::nullopt;
}

// Litestream takes "." and empty parts out of a prefix. A part ".." is left for the URL's check to refuse.
std::string with_clean_prefix(std::string url) {
  const size_t begin = url.find('/', url.find("://") + 3);
  if (url.starts_with("file:") || has_variable(url) || begin >= url.find('?')) return url;
  const std::string query = url.substr(std::min(url.find('?'), url.size()));
  std::string prefix = url.substr(begin, url.size() - query.size() - begin) + "/";
  for (const std::string_view odd : {"/./", "//"}) {
    for (size_t at = 0; (at = prefix.find(odd)) != std::string::npos;) prefix.replace(at, odd.size(), "/");
  }
  prefix.pop_back();
  return url.replace(begin, std::string::npos, prefix + query);
}

// Each item is compared with all others.
constexpr size_t kListedDatabasesMax = 256;

class Translation {
 public:
  Translation(const OptionsContext& context, const std::string& home) : context_(context), home_(home) {}

  YamlNode run(const YamlNode& root, const std::map<std::string, std::string>& own_keys) {
    const YamlNode& databases = *root.find("dbs");
    patterns_ = former_urls_ = list_at(databases.line);
    bucket_ = text_of(root, "bucket");
    if (databases.items.empty()) say(Severity::kError, databases.line, "dbs", "names no database");
    if (databases.items.size() > kListedDatabasesMax) {
      say(Severity::kError, databases.line, "dbs",
          "has over " + std::to_string(kListedDatabasesMax) + " items; use 'dir' with a 'pattern'");
    }
    for (const YamlNode& database : databases.items | std::views::take(kListedDatabasesMax)) take_database(database);
    for (const YamlNode::Entry& entry : root.entries) take_global("", entry);
    if (!patterns_.items.empty()) keys_["serve.databases"] = patterns_;
    if (!former_urls_.items.empty()) keys_["backup.former-urls"] = former_urls_;
    for (const auto& [key, value] : own_keys) take_own_key(key, value, databases.line);
    const auto otherwise = [&](const char* key, const char* text) {
      keys_.try_emplace(key, scalar_at(databases.line, text));
    };
    limit_to_an_hour("backup.interval", "sync-interval");
    limit_to_an_hour("backup.stop-timeout", "shutdown-timeout");
    if (const auto file = keys_.find("backup.ca-file"); file != keys_.end())
      file->second.text = absolute(file->second.text);
    // Litestream's port has only metrics.
    if (keys_.contains("http.addr")) {
      otherwise("http.control", "none");
      otherwise("http.peers", "false");
    }
    if (keys_.contains("backup.sse-kms-key-id")) otherwise("backup.sse", "aws:kms");
    if (keys_.contains("backup.url") && keys_["backup.url"].text.starts_with("s3://") &&
        !keys_.contains("backup.endpoint"))
      otherwise("backup.instance-role", "true");
    otherwise("http.addr", "none");
    otherwise("lease.type", "bucket");
    otherwise("lease.bucket.required", "false");
    otherwise("lease.promote", "on-write");
    otherwise("serve.wait-for-predecessor", "true");
    YamlNode ours;
    for (const auto& [key, value] : keys_) put_key(ours, key, value);
    return ours;
  }

  // The items of `dbs` that have one store.
  struct Store {
    std::string name;
    std::vector<YamlNode> databases{};
  };
  // After run().
  const std::vector<Store>& stores() const { return stores_; }

  // What follows from a finding of the translation would only confuse.
  void add_findings_to(ConfigReport& report) const {
    const auto is_error = [](const ConfigFinding& finding) { return finding.severity == Severity::kError; };
    if (std::ranges::any_of(findings_, is_error)) report.findings.clear();
    report.findings.insert(report.findings.end(), findings_.begin(), findings_.end());
    report.sort_findings();
  }

 private:
  void say(Severity severity, int line, const std::string& key, const std::string& message) {
    findings_.push_back({severity, line, key, message});
  }

  static bool is_in_home(const std::string& path) { return path == "~" || path.starts_with("~/"); }

  std::string absolute(const std::string& given) {
    if (is_in_home(given) && home_.empty()) say(Severity::kError, 0, "dbs", "has '~', and there is no home directory");
    std::string path = is_in_home(given) ? home_ + given.substr(1) : given;
    if (has_variable(path)) return path;
    return (std::filesystem::path(context_.working_directory) / path).lexically_normal();
  }

  void limit_to_an_hour(const std::string& key, const std::string& shown) {
    const auto duration = keys_.find(key);
    if (duration == keys_.end() || duration_of(duration->second) <= kDurationMaxMs) return;
    say(Severity::kNote, duration->second.line, shown, "is taken as 1h, which is the longest");
    duration->second.text = "1h";
  }

  // Litestream's last upload ends at the shorter of its two timeouts. With 0 a timeout has no value of its own.
  void take_shutdown_timeout(const YamlNode& timeout) {
    if (duration_of(timeout) == 0) return;
    YamlNode& shortest = keys_.try_emplace("backup.stop-timeout", timeout).first->second;
    if (duration_of(timeout) < duration_of(shortest)) shortest = timeout;
  }

  void leave_out(const std::string& key, const std::string& shown, const YamlNode::Entry& entry) {
    if (is_empty(entry.value) || entry.value.text == "false") return;
    if (kEncryptionKeys.contains(key)) {
      say(Severity::kError, entry.line, shown,
          "is not supported; to encrypt the backup, remove the key and set LITEFS_BACKUP_KEY ('litefs secret new')");
    } else if (key == "skip-verify") {
      say(Severity::kWarning, entry.line, shown,
          "has no effect: certificates are always checked, so name your authority's file in ca-file or AWS_CA_BUNDLE");
    } else if (kNeedlessKeys.contains(key)) {
      say(Severity::kNote, entry.line, shown, "is not needed here, and has no effect");
    } else {
      say(Severity::kWarning, entry.line, shown, "is not supported, and has no effect");
    }
  }

  // The first value stays: a replica's own comes before the top level's.
  void take_global(const std::string& section, const YamlNode::Entry& entry) {
    const std::string key = section + entry.key;
    if (key == "dbs" || key == "bucket" || is_empty(entry.value)) return;
    if (section.empty() && !entry.value.entries.empty() && !kEncryptionKeys.contains(key)) {
      for (const YamlNode::Entry& below : entry.value.entries) take_global(key + ".", below);
    } else if (key == "logging.level") {
      const std::string& level = entry.value.text;
      keys_["log.level"] = scalar_at(entry.line, has_variable(level) ? level : log_level_of_litestream(level));
    } else if (key == "shutdown-timeout" || key == "shutdown-sync-timeout") {
      take_shutdown_timeout(entry.value);
    } else if (key == "retention.enabled") {
      const Result<bool> is_on = parse_bool(entry.value.text);
      if (!is_on.ok() || !is_on.value()) keys_["backup.retention"] = scalar_at(entry.line, kRetentionForEver);
    } else if (kProcessKeys.contains(key) || kStoreKeys.contains(key)) {
      keys_.try_emplace(std::string((kProcessKeys.contains(key) ? kProcessKeys : kStoreKeys).at(key)), entry.value);
    } else {
      leave_out(key, key, entry);
    }
  }

  void take_database(const YamlNode& database) {
    const std::string path = text_of(database, "path"), directory = text_of(database, "dir");
    if (path.empty() == directory.empty())
      return say(Severity::kError, database.line, "dbs", "an item needs either a path or a dir; is a variable empty?");
    std::string pattern = literal_pattern(absolute(without_sqlite_scheme(path + directory)));
    if (!directory.empty()) {
      const Result<bool> is_recursive = parse_bool(text_of(database, "recursive"));
      const std::string files = text_of(database, "pattern");
      pattern += (is_recursive.ok() && is_recursive.value() ? "/**/" : "/") + (files.empty() ? "*" : files);
    }
    if (std::ranges::find(patterns_.items, pattern, &YamlNode::text) != patterns_.items.end() && !has_variable(pattern))
      return say(Severity::kError, database.line, "dbs", "names a database twice, and it can have only one store");
    patterns_.items.push_back(scalar_at(database.line, pattern));
    std::vector<const YamlNode*> replicas;
    for (const YamlNode::Entry& entry : database.entries) {
      if (entry.key == "replica") {
        replicas.push_back(&entry.value);
      } else if (entry.key == "replicas") {
        for (const YamlNode& replica : entry.value.items) replicas.push_back(&replica);
      } else if (entry.key == "snapshot" && entry.value.find("retention")) {
        take_retention(*entry.value.find("retention"));
      } else if (entry.key != "path" && entry.key != "dir" && entry.key != "pattern" && entry.key != "recursive") {
        leave_out(entry.key, "dbs." + entry.key, entry);
      }
    }
    if (replicas.size() == 1) return take_replica(database, *replicas[0]);
    say(Severity::kError, database.line, "dbs.replicas",
        replicas.empty() ? "is missing; it names the store" : "names several stores, and a database has one; keep one");
  }

  // A node has one retention, so the longest counts.
  void take_retention(const YamlNode& retention) {
    YamlNode& longest = keys_.try_emplace("backup.retention", retention).first->second;
    if (duration_of(retention) > duration_of(longest)) longest = retention;
  }

  void take_own_key(const std::string& key, const std::string& value, int line) {
    keys_[key] = value.contains('\0') ? list_at(line) : scalar_at(line, value);
    for (size_t at = 0, end = 0; (end = value.find('\0', at)) != std::string::npos; at = end + 1)
      keys_[key].items.push_back(scalar_at(line, value.substr(at, end - at)));
    if (key == "serve.dir") keys_.erase("serve.databases");
  }

  std::string url_of_directory(int line, const std::string& path) {
    // Release 0.3.0 took '~' for a directory's name, and may have left the backup there.
    if (is_in_home(path)) former_urls_.items.push_back(scalar_at(line, "file://" + absolute("./" + path)));
    return "file://" + absolute(path);
  }

  // Litestream decodes escapes such as %20 in a URL's path, and backup.url has none. Empty after an error.
  std::string decoded_url(int line, const std::string& url) {
    const bool is_directory = url.starts_with("file:");
    const size_t begin = url.find('/', url.find("://") + 3), end = is_directory ? url.npos : url.find('?');
    if (has_variable(url) || begin >= end) return url;
    const std::string path = url.substr(begin, end - begin), decoded = percent_decode(path);
    if (decoded == path) return url;
    if (!is_directory && decoded.contains('?')) {
      say(Severity::kError, line, "dbs.replica.url", "a prefix cannot contain '?', which %3F stands for");
      return "";
    }
    // Release 0.5.0 did not decode, and may have left the backup there.
    former_urls_.items.push_back(scalar_at(line, with_clean_prefix(url)));
    return std::string(url).replace(begin, path.size(), decoded);
  }

  // Empty after an error.
  std::string url_of(const YamlNode& replica) {
    const std::string type = text_of(replica, "type");
    std::string url = text_of(replica, "url"), path = text_of(replica, "path");
    if (url.contains("://") || has_variable(url)) return with_clean_prefix(decoded_url(replica.line, url));
    if (!url.empty() || ((type.empty() || type == "file") && !path.empty()))
      return url_of_directory(replica.line, url.empty() ? path : url);
    const std::string own_bucket = text_of(replica, "bucket"), bucket = own_bucket.empty() ? bucket_ : own_bucket;
    if (!type.empty() && type != "file" && type != "s3" && type != "gcs" && type != "gs" && type != "abs" &&
        !has_variable(type)) {
      say(Severity::kError, replica.line, "dbs.replica.type",
          "'" + type + "' is not supported; the stores are s3, gs, abs and file");
      return "";
    }
    path.erase(0, path.find_first_not_of('/'));
    if (!type.empty() && !bucket.empty())
      return with_clean_prefix(type + "://" + bucket + (path.empty() ? "" : "/" + path));
    say(Severity::kError, replica.line, "dbs.replica", "needs a url, or a type and a bucket; is a variable empty?");
    return "";
  }

  void take_replica(const YamlNode& database, const YamlNode& replica) {
    const std::string url = url_of(replica);
    if (url.empty()) return;
    const std::string first = keys_.try_emplace("backup.url", scalar_at(replica.line, url)).first->second.text;
    if (url != first) former_urls_.items.push_back(scalar_at(replica.line, url));
    const auto place = [&](const char* key) { return "\n" + text_of(replica, key); };
    const std::string store = url + place("endpoint") + place("account-name");
    auto same = std::ranges::find(stores_, store, &Store::name);
    if (same == stores_.end()) same = stores_.insert(same, {.name = store});
    same->databases.push_back(database);
    for (const YamlNode::Entry& entry : replica.entries) {
      const std::string shown = "dbs.replica." + entry.key;
      if (entry.key == "url" || entry.key == "type" || entry.key == "bucket" || entry.key == "path") continue;
      if (!kStoreKeys.contains(entry.key) || is_empty(entry.value)) {
        leave_out(entry.key, shown, entry);
        continue;
      }
      const std::string key(kStoreKeys.at(entry.key));
      // Another store's endpoint or credentials must not be taken for the first one's.
      const bool is_first = patterns_.items.size() == 1;
      if (is_first) keys_.try_emplace(key, entry.value);
      if (same == stores_.begin() && (!keys_.contains(key) || keys_.at(key).text != entry.value.text))
        say(Severity::kWarning, entry.line, shown, "has no effect: of databases in one store, the first one's counts");
    }
  }

  const OptionsContext& context_;
  const std::string& home_;
  std::string bucket_;                    // the top level's
  std::map<std::string, YamlNode> keys_;  // ours
  YamlNode patterns_;
  YamlNode former_urls_;
  std::vector<Store> stores_;
  std::vector<ConfigFinding> findings_;
};

bool asks_for_restore(const YamlNode& database) {
  const Result<bool> asks = parse_bool(text_of(database, "restore-if-db-not-exists"));
  return asks.ok() && asks.value();
}

// The file as if its list had only these databases.
YamlNode with_databases(YamlNode root, const std::vector<YamlNode>& databases) {
  std::ranges::find(root.entries, "dbs", &YamlNode::Entry::key)->value.items = databases;
  return root;
}

// A file has one node, so one that is named by its path is none of a pattern's.
void exclude_named_files(Options& node, const std::vector<Options>& all) {
  ServeOptions& serve = node.program.serve;
  const std::string root = serve.dir == "/" ? "/" : serve.dir + "/";
  for (const Options& other : all) {
    if (&other == &node) continue;
    for (const std::string& pattern : other.program.serve.choice.patterns) {
      const std::string path = std::filesystem::path(other.program.serve.dir) / fixed_path_of(pattern);
      if (!has_wildcard(pattern) && path.starts_with(root) && serve.choice.takes(path.substr(root.size())))
        serve.choice.excluded.push_back(literal_pattern(path.substr(root.size())));
    }
    if (other.data_dir.starts_with(root))
      serve.choice.excluded.push_back(literal_pattern(other.data_dir.substr(root.size())));
  }
}

void add_nodes_of_stores(ConfigReport& report, const YamlNode& root, const std::vector<Translation::Store>& stores,
                         const OptionsContext& context, const std::string& home) {
  for (const Translation::Store& store : stores) {
    const auto check = [&](const std::map<std::string, std::string>& own_keys) {
      return check_tree(Translation(context, home).run(with_databases(root, store.databases), own_keys),
                        report.file_name, context);
    };
    ConfigReport own = check({});
    // Two patterns in one directory.
    if (std::ranges::find(report.of_stores, own.options.data_dir, &Options::data_dir) != report.of_stores.end())
      own = check({{"data.dir", own.options.data_dir + "-" + std::to_string(report.of_stores.size() + 1)}});
    if (!own.status().ok()) {
      report.findings = own.findings;
      return;
    }
    own.options.program.serve.is_restore_asked = std::ranges::any_of(store.databases, asks_for_restore);
    report.of_stores.push_back(std::move(own.options));
  }
  for (Options& node : report.of_stores) exclude_named_files(node, report.of_stores);
}

}  // namespace

std::string without_sqlite_scheme(const std::string& path) {
  for (const std::string_view scheme : {"sqlite://", "sqlite3://"}) {
    if (path.starts_with(scheme)) return path.substr(scheme.size());
  }
  return path;
}

std::string log_level_of_litestream(const std::string& level) {
  const std::string word = lower_case(level);
  return word == "trace" ? "debug" : word == "warning" ? "warn" : word;
}

bool is_litestream_config(const std::string& text) {
  const Result<YamlNode> root = parse_yaml(expand_file(text, nullptr).text, "");
  return root.ok() && root.value().find("dbs") != nullptr;
}

ConfigReport check_litestream_config(const std::string& text, const std::string& file_name,
                                     const OptionsContext& context, const std::string& home,
                                     const std::map<std::string, std::string>& own_keys) {
  OptionsContext plain = context;
  plain.needs_mount = false;
  ExpandedFile file{.text = text, .source_lines = {}, .emptied_lines = {}, .set_aside = {}, .failures = {}};
  if (context.variable) {
    file = expand_file(text, [&](const std::string& name) { return context.variable(name).value_or(""); });
  }
  Result<YamlNode> root = parse_yaml(file.text, file_name, file.source_lines);
  if (!root.ok() || !root.value().find("dbs")) {
    const std::string why = root.ok() ? "a variable has changed the file's form" : root.error().message();
    return {file_name, Options(), {{.key = "", .message = why}}, {}};
  }
  put_values_back(file, root.value());
  Translation translation(plain, home);
  ConfigReport report = check_tree(translation.run(root.value(), own_keys), file_name, plain);
  translation.add_findings_to(report);
  if (translation.stores().size() > 1 && report.status().ok())
    add_nodes_of_stores(report, root.value(), translation.stores(), plain, home);
  return report;
}

Result<ConvertedConfig> convert_litestream_config(const std::string& text, const std::string& file_name,
                                                  const OptionsContext& context, const std::string& home) {
  OptionsContext plain = context;
  plain.needs_mount = false;
  const YamlNode root = TRY(parse_yaml(expand_file(text, nullptr).text, file_name));
  Translation translation(plain, home);
  const YamlNode ours = translation.run(root, {});
  ConvertedConfig converted{as_written(yaml_text(ours)), check_without_variables(ours, file_name, plain)};
  translation.add_findings_to(converted.report);
  if (translation.stores().size() > 1) {
    converted.report.findings.push_back(
        {Severity::kWarning, 0, "dbs",
         "names several stores, and a litefs.yml has one: this one backs all databases up in the first. If they have "
         "backups of their own already, convert a file for each store, and run a node for each"});
  }
  converted.report.findings.push_back(
      {Severity::kNote, 0, "",
       "this was a file of Litestream's. Run the new one with 'litefs serve'; there a variable that is not set is an "
       "error, and ${NAME:-} allows that"});
  return converted;
}

std::string litestream_config_of(const std::string& path, const std::string& url) {
  YamlNode database, root, list = list_at(1);
  const auto text = [](const std::string& word) {
    std::string escaped;
    for (const char c : word) escaped.append(c == '$' ? 2 : 1, c);
    return scalar_at(1, escaped);
  };
  put_key(database, "path", text(path));
  put_key(database, "replica.url", text(url));
  list.items.push_back(database);
  put_key(root, "dbs", list);
  return yaml_text(root);
}

}  // namespace litefs
