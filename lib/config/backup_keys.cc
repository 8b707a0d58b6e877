#include "config/backup_keys.h"

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <filesystem>

#include "config/former_keys.h"
#include "tls/secret.h"

namespace litefs {
namespace {

constexpr std::string_view kFileUrlStart = "file://";
constexpr std::string_view kS3UrlStart = "s3://";
constexpr size_t kBucketBytesMax = 255;
// S3's keys have at most 1024 bytes, and ours follow the prefix.
constexpr size_t kPrefixBytesMax = 800;
constexpr size_t kBackupKeysBytesMax = 4096;
constexpr int64_t kBackupIntervalMsMin = 10;
constexpr int64_t kBackupHourMs = 3'600'000;

Error refused_text(std::string why) { return Error(ErrorCode::kInvalid, std::move(why)); }

bool is_made_of(const std::string& text, std::string_view signs) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [&](char c) {
    return (c > 0 && std::isalnum(c)) || signs.find(c) != std::string_view::npos;
  });
}

bool has_odd_segment(const std::string& path) {
  const std::string framed = path + "/";
  return framed.find("//") != std::string::npos || framed.find("/./") != std::string::npos ||
         framed.find("/../") != std::string::npos;
}

std::string without_final_slashes(std::string text) {
  while (text.ends_with('/')) text.pop_back();
  return text;
}

Result<std::string> parse_bucket_url(const std::string& text) {
  const std::string rest = without_final_slashes(text.substr(kS3UrlStart.size()));
  const std::string bucket = rest.substr(0, rest.find('/')), prefix = rest.substr(bucket.size());
  if (rest.find('?') != std::string::npos) {
    return refused_text("the URL has a '?'; give an endpoint or a region in backup.endpoint and backup.region");
  }
  if (!is_made_of(bucket, ".-_") || bucket.size() > kBucketBytesMax || !std::isalnum(bucket[0])) {
    return refused_text(
        "the URL must begin with a bucket's name, as s3://BUCKET/PREFIX; a host belongs in backup.endpoint, and "
        "credentials in backup.access-key-id and backup.secret-access-key");
  }
  if (bucket.ends_with("--x-s3") || bucket.ends_with("--xa-s3")) {
    return refused_text("a directory bucket (S3 Express) does not list keys in order; use a general purpose bucket");
  }
  if (has_odd_segment(prefix)) return refused_text("the URL's prefix has '//', '.' or '..' as a part");
  if (prefix.size() > kPrefixBytesMax) return refused_text("the URL's prefix has more than 800 bytes");
  return std::string(kS3UrlStart) + rest;
}

Result<std::string> parse_printable_word(const std::string& text) {
  if (std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; })) return text;
  return refused_text("has blanks, line ends or characters that are not ASCII");
}

Result<std::string> parse_sse(const std::string& text) {
  if (text == "AES256" || text == "aws:kms" || text == "aws:kms:dsse") return text;
  return refused_text("must be AES256, aws:kms or aws:kms:dsse");
}

Result<std::vector<std::string>> parse_backup_keys(const std::string& text) {
  if (text.starts_with(kBackupKeyVariable)) return refused_text("has the variable's name before the key");
  return parse_secrets(text);
}

}  // namespace

Result<std::string> parse_backup_url(const std::string& text) {
  if (std::any_of(text.begin(), text.end(), [](unsigned char c) { return c < ' ' || c == 0x7f; })) {
    return refused_text("the URL has a line end or another control character");
  }
  if (text.starts_with(kS3UrlStart)) return parse_bucket_url(text);
  if (text.starts_with("file:///")) {
    const std::filesystem::path path = text.substr(kFileUrlStart.size());
    const std::string directory = without_final_slashes(path.lexically_normal().string());
    if (directory.empty()) return refused_text("the URL names the root directory");
    return std::string(kFileUrlStart) + directory;
  }
  const std::string shape = "a backup's URL is s3://BUCKET/PREFIX or file:///PATH";
  if (text.starts_with("file:")) return refused_text(shape + ", with three slashes and an absolute path");
  if (text.starts_with("http")) return refused_text(shape + "; a server's URL belongs in backup.endpoint");
  return refused_text(shape + did_you_mean(text.starts_with('/') ? std::string(kFileUrlStart) + text : ""));
}

std::string backup_directory_of(const std::string& url) {
  return url.starts_with(kFileUrlStart) ? url.substr(kFileUrlStart.size()) : "";
}

Result<std::string> parse_s3_endpoint(const std::string& text) {
  const std::string url = without_final_slashes(text);
  const bool has_scheme = url.starts_with("http://") || url.starts_with("https://");
  const std::string rest = has_scheme ? url.substr(url.find("//") + 2) : url;
  const std::string host = rest.substr(0, rest.find('/')), path = rest.substr(host.size());
  const bool has_port = host.find(':') != std::string::npos && !host.ends_with(']');
  const bool is_plain = is_made_of(host, ".-_:[]") && parse_http_url("http://" + host + (has_port ? "" : ":1")).ok() &&
                        (path.empty() || is_made_of(path, "/.-_~")) && !has_odd_segment(path);
  if (is_plain && has_scheme) return url;
  return refused_text("an endpoint is written https://HOST or http://HOST:PORT, without credentials" +
                      did_you_mean(is_plain ? "https://" + url : ""));
}

Result<std::string> parse_s3_region(const std::string& text) {
  constexpr size_t kRegionCharsMax = 64;
  if (is_made_of(text, "-_") && text.size() <= kRegionCharsMax) return text;
  return refused_text("a region is a word such as us-east-1 or auto");
}

Status take_backup_key_variable(const VariableLookup& variable, BackupOptions& backup) {
  if (!backup.keys.empty() || !backup.key_file.empty()) return {};
  std::optional<std::string> value;
  if (variable) {
    value = variable(kBackupKeyVariable);
  } else if (const char* text = std::getenv(kBackupKeyVariable)) {  // NOLINT(concurrency-mt-unsafe): as for the file's
    value = text;
  }
  if (!value) return {};
  const Result<std::vector<std::string>> keys = parse_backup_keys(*value);
  if (!keys.ok()) return keys.error().with_context(std::string("from ") + kBackupKeyVariable);
  backup.keys = keys.value();
  return {};
}

Result<std::vector<std::string>> load_backup_keys(FileSystem& files, const BackupOptions& backup) {
  if (backup.key_file.empty()) return backup.keys;
  const Result<Bytes> bytes = files.read_all(backup.key_file, kBackupKeysBytesMax);
  if (!bytes.ok()) return bytes.error().with_context("backup.key-file");
  Result<std::vector<std::string>> keys = parse_backup_keys(std::string(bytes.value().begin(), bytes.value().end()));
  if (!keys.ok()) return keys.error().with_context("backup.key-file " + backup.key_file);
  return keys;
}

// With LiteFS, `url` is that of its cloud.
Status BackupKeys::set_url(const std::string& key, const YamlNode& value) {
  if (!is_for_cloud_) backup_.url = TRY(reader_.parsed(key, value, parse_backup_url));
  return {};
}

template <std::string S3Options::*field, Result<std::string> (*parse)(const std::string&)>
Status BackupKeys::set_text(const std::string& key, const YamlNode& value) {
  if (!TRY(reader_.text(key, value)).empty()) backup_.s3.*field = TRY(reader_.parsed(key, value, parse));
  return {};
}

Status BackupKeys::set_switch(const std::string& key, const YamlNode& value) {
  const bool on = TRY(reader_.parsed(key, value, parse_bool));
  if (key == "backup.path-style") backup_.s3.path_style = on;
  if (key == "backup.instance-role") backup_.s3.uses_instance_role = on;
  if (key == "backup.hide-credentials") backup_.s3.hides_credentials = on;
  if (key == "backup.restore-if-empty") backup_.restores_if_empty = on;
  return {};
}

Status BackupKeys::set_key(const std::string& key, const YamlNode& value) {
  std::string joined = value.kind == YamlNode::Kind::kList ? "" : TRY(reader_.text(key, value));
  for (const YamlNode& item : value.items) joined += TRY(reader_.text(key, item)) + ",";
  const Result<std::vector<std::string>> keys = parse_backup_keys(joined);
  if (!keys.ok()) return reader_.at(value.line, key, keys.error().message());
  backup_.keys = keys.value();
  return {};
}

Status BackupKeys::set_key_file(const std::string& key, const YamlNode& value) {
  const std::string path = TRY(reader_.text(key, value));
  if (path.empty()) return reader_.at(value.line, key, "is empty; it names a file");
  // Each message about the file would repeat its name.
  if (path.find_first_of("./") == std::string::npos && parse_secrets(path).ok()) {
    return reader_.at(value.line, key, "must name a file, but this looks like a key; that belongs in backup.key");
  }
  backup_.key_file = reader_.absolute(path);
  return {};
}

Status BackupKeys::set_duration(const std::string& key, const YamlNode& value) {
  const int64_t ms = TRY(reader_.parsed(key, value, parse_duration_ms));
  if (key == "backup.interval") {
    if (ms < kBackupIntervalMsMin || ms > kBackupHourMs) return reader_.at(value.line, key, "must be 10ms to 1h");
    backup_.interval_ms = ms;
  } else if (key == "backup.retention") {
    if (ms < 1000) return reader_.at(value.line, key, "is under one second; to keep everything, write 36500d");
    backup_.retention_ms = ms;
  } else {
    if (ms > kBackupHourMs) return reader_.at(value.line, key, "is over 1h");
    backup_.stop_timeout_ms = ms;
  }
  return {};
}

// To start without the backups that a file asks for would be found out too late.
Status BackupKeys::set_type(const std::string& key, const YamlNode& value) {
  const std::string type = TRY(reader_.text(key, value));
  if (type == "file" || type.empty()) return {};
  if (is_for_cloud_) {
    return reader_.at(value.line, key, std::string("the service LiteFS Cloud has ended; ") + kInPlaceOfCloud);
  }
  return reader_.at(value.line, key, "'" + type + "' is not file; remove this key, as backup.url names the store");
}

Status BackupKeys::set_path(const std::string& key, const YamlNode& value) {
  const std::string path = TRY(reader_.text(key, value));
  if (path.empty() || is_for_cloud_) return {};
  const Result<std::string> url = parse_backup_url(std::string(kFileUrlStart) + reader_.absolute(path));
  if (!url.ok()) return reader_.at(value.line, key, url.error().message());
  backup_.url = url.value();
  reader_.remark(ConfigFinding::Severity::kNote, key,
                 "is taken as backup.url: " + backup_.url + "; what LiteFS has stored there cannot be read");
  return {};
}

Status BackupKeys::take_cloud_key(const std::string& key, const YamlNode&) {
  if (!is_for_cloud_) reader_.remark(ConfigFinding::Severity::kNote, key, "has no effect: it was for LiteFS Cloud");
  return {};
}

const std::vector<BackupKeys::Key>& BackupKeys::keys() {
  static const std::vector<Key> kKeys = {
      {"backup.url", &BackupKeys::set_url},
      {"backup.endpoint", &BackupKeys::set_text<&S3Options::endpoint, parse_s3_endpoint>},
      {"backup.region", &BackupKeys::set_text<&S3Options::region, parse_s3_region>},
      {"backup.access-key-id", &BackupKeys::set_text<&S3Options::access_key_id, parse_printable_word>},
      {"backup.secret-access-key", &BackupKeys::set_text<&S3Options::secret_access_key, parse_printable_word>},
      {"backup.profile", &BackupKeys::set_text<&S3Options::profile, parse_printable_word>},
      {"backup.path-style", &BackupKeys::set_switch},
      {"backup.instance-role", &BackupKeys::set_switch},
      {"backup.hide-credentials", &BackupKeys::set_switch},
      {"backup.sse", &BackupKeys::set_text<&S3Options::sse, parse_sse>},
      {"backup.sse-kms-key-id", &BackupKeys::set_text<&S3Options::sse_kms_key_id, parse_printable_word>},
      {"backup.key", &BackupKeys::set_key},
      {"backup.key-file", &BackupKeys::set_key_file},
      {"backup.interval", &BackupKeys::set_duration},
      {"backup.retention", &BackupKeys::set_duration},
      {"backup.stop-timeout", &BackupKeys::set_duration},
      {"backup.restore-if-empty", &BackupKeys::set_switch},
      {"backup.type", &BackupKeys::set_type},
      {"backup.path", &BackupKeys::set_path},
      {"backup.cluster", &BackupKeys::take_cloud_key},
      {"backup.auth-token", &BackupKeys::take_cloud_key},
  };
  return kKeys;
}

bool BackupKeys::is_switched_off(const YamlNode& section) {
  const YamlNode* type = section.find("type");
  if (!type) return false;
  const auto text_of = [&](const YamlNode* value) {
    const Result<std::string> text = value ? reader_.text("backup", *value) : std::string();
    return text.ok() ? text.value() : "";
  };
  is_for_cloud_ = text_of(type) == "litefs-cloud";
  if (!type->text.empty() || parse_backup_url(text_of(section.find("url"))).ok()) return false;
  reader_.remark(ConfigFinding::Severity::kNote, "backup", "has an empty type, so no backups are made");
  return true;
}

void BackupKeys::wrong(const std::string& key, const std::string& why) {
  if (!reader_.is_wrong(key)) reader_.report(reader_.at(reader_.line_of(has(key) ? key : "backup"), key, why));
}

void BackupKeys::finish(const std::map<std::string, std::string>& values) {
  const auto is_given = [&](const Key& key) { return has(key.name); };
  if (reader_.is_wrong("backup.type") || std::none_of(keys().begin(), keys().end(), is_given)) return;
  finish_place();
  finish_credentials(values);
  finish_key(values);
}

void BackupKeys::finish_place() {
  if (reader_.is_wrong("backup.url") || reader_.is_wrong("backup.path")) return;
  if (has("backup.url") && has("backup.path")) return wrong("backup.path", "excludes backup.url");
  const std::string key = has("backup.path") ? "backup.path" : "backup.url";
  if (!backup_.is_on()) {
    return wrong(key, has(key) ? "is empty, or its variable is; without a backup, leave the section out"
                               : "is missing; it names the store, as s3://BUCKET/PREFIX or file:///PATH");
  }
  const std::string directory = backup_directory_of(backup_.url);
  if (directory.empty()) return;
  for (const auto& [name, other] : {std::pair{"data.dir", options_.data_dir}, {"fuse.dir", options_.fuse_dir}}) {
    if (other.empty() || !is_inside(directory, other)) continue;
    const std::string place = std::string(name) + ", " + other;
    wrong(key, (directory + " lies in ").append(place) + "; name a directory apart, best on another disk");
  }
}

void BackupKeys::finish_credentials(const std::map<std::string, std::string>& values) {
  if (!backup_directory_of(backup_.url).empty()) {
    for (const std::string key :
         {"backup.endpoint", "backup.region", "backup.access-key-id", "backup.secret-access-key", "backup.profile",
          "backup.path-style", "backup.instance-role", "backup.sse", "backup.sse-kms-key-id"}) {
      if (values.contains(key)) reader_.remark(ConfigFinding::Severity::kNote, key, "has no effect on a directory");
    }
    return;
  }
  if (reader_.is_wrong("backup.access-key-id") || reader_.is_wrong("backup.secret-access-key")) return;
  const S3Options& s3 = backup_.s3;
  if (!s3.sse_kms_key_id.empty() && !s3.sse.starts_with("aws:kms"))
    wrong("backup.sse-kms-key-id", "needs backup.sse: aws:kms");
  if (s3.access_key_id.empty() != s3.secret_access_key.empty()) {
    wrong(s3.access_key_id.empty() ? "backup.access-key-id" : "backup.secret-access-key",
          "is missing; access-key-id and secret-access-key belong together");
  } else if (!s3.access_key_id.empty() && !s3.profile.empty()) {
    wrong("backup.profile", "excludes backup.access-key-id");
  }
}

void BackupKeys::finish_key(const std::map<std::string, std::string>& values) {
  // Elsewhere an absent value leaves the default. Here that would upload plain text, if a variable is empty by mistake.
  for (const char* key : {"backup.key", "backup.key-file"}) {
    if (has(key) && !values.contains(key)) wrong(key, "is empty, or its variable is");
  }
  if (has("backup.key") && has("backup.key-file")) wrong("backup.key-file", "excludes backup.key");
  if (has("backup.key") || has("backup.key-file") || !reader_.knows_variables()) return;
  const Status taken = take_backup_key_variable(reader_.context().variable, backup_);
  if (!taken.ok()) wrong("backup.key", taken.error().message());
}

}  // namespace litefs
