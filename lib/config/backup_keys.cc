#include "config/backup_keys.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>
#include <filesystem>

#include "base/text.h"
#include "tls/secret.h"

namespace litefs {
namespace {

constexpr std::string_view kFileUrlStart = "file://";
constexpr size_t kBucketBytesMax = 255;
// S3's keys have at most 1024 bytes, and ours follow the prefix.
constexpr size_t kPrefixBytesMax = 800;
constexpr size_t kBackupKeysBytesMax = 4096;

Error refused_text(std::string why) { return Error(ErrorCode::kInvalid, std::move(why)); }

bool is_made_of(const std::string& text, std::string_view signs) {
  return !text.empty() &&
         std::all_of(text.begin(), text.end(), [&](char c) { return (c > 0 && std::isalnum(c)) || signs.contains(c); });
}

bool has_odd_segment(const std::string& path) {
  const std::string framed = path + "/";
  return framed.contains("//") || framed.contains("/./") || framed.contains("/../");
}

std::string without_final_slashes(std::string text) {
  while (text.ends_with('/')) text.pop_back();
  return text;
}

bool is_one_word_of(const std::string& word, std::initializer_list<const char*> words) {
  return std::find(words.begin(), words.end(), word) != words.end();
}

bool remove_ending(std::string& text, std::string_view ending) {
  if (!text.ends_with(ending)) return false;
  text.resize(text.size() - ending.size());
  return true;
}

// A provider's hosts are BUCKET[.s3][.REGION].DOMAIN.
struct S3Provider {
  std::string_view domain;
  bool has_s3 = false;
  bool has_region = false;
};
constexpr std::array<S3Provider, 5> kS3Providers = {{{".backblazeb2.com", true, true},
                                                     {".digitaloceanspaces.com", false, true},
                                                     {".filebase.com", true, false},
                                                     {".linodeobjects.com", false, true},
                                                     {".scw.cloud", true, true}}};

// Of "BUCKET[.s3][.REGION]". The bucket stays empty if the text has another form.
void take_bucket_and_region(std::string text, const S3Provider& provider, BucketUrl& url) {
  if (provider.has_region) {
    const size_t dot = text.rfind('.');
    if (dot == std::string::npos) return;
    url.implied.region = text.substr(dot + 1);
    text.resize(dot);
  }
  if (!provider.has_s3 || remove_ending(text, ".s3")) url.bucket = text;
}

// Takes what stands between "s3://" and the prefix, as Litestream does.
Status take_s3_host(const std::string& server, BucketUrl& url) {
  if (server.starts_with("arn:")) {
    return refused_text("the URL has the ARN of an access point; write the access point's alias in its place");
  }
  const std::string host = server.substr(0, server.find(':')), port = server.substr(host.size());
  const auto is_its = [&](const S3Provider& provider) { return host.ends_with(provider.domain); };
  const auto provider = std::find_if(kS3Providers.begin(), kS3Providers.end(), is_its);
  std::string rest = host, scheme;
  if (provider != kS3Providers.end()) {
    remove_ending(rest, provider->domain);
    take_bucket_and_region(rest, *provider, url);
    scheme = "https://";
  } else if (remove_ending(rest, ".amazonaws.com")) {
    if (port.empty()) take_bucket_and_region(rest, {"", true, !rest.ends_with(".s3")}, url);
  } else if (remove_ending(rest, ".localhost")) {
    url.bucket = rest;
    scheme = "http://";
  } else if (port.empty()) {
    url.bucket = host;
  } else if (host.contains('.') && !host.contains(".com") &&
             host.find_first_not_of("0123456789.") != std::string::npos) {
    url.bucket = host.substr(0, host.find('.'));
    scheme = "http://";
  }
  const Result<std::string> endpoint = scheme.empty() || url.bucket.empty()
                                           ? std::string()
                                           : parse_s3_endpoint(scheme + server.substr(url.bucket.size() + 1));
  if (!endpoint.ok() || !is_made_of(url.bucket, ".-_") || url.bucket.size() > kBucketBytesMax ||
      !std::isalnum(url.bucket[0])) {
    return refused_text(
        "the URL must begin with a bucket's name, as s3://BUCKET/PREFIX; a host belongs in backup.endpoint, and "
        "credentials in backup.access-key-id and backup.secret-access-key");
  }
  if (url.bucket.ends_with("--x-s3") || url.bucket.ends_with("--xa-s3")) {
    return refused_text("a directory bucket (S3 Express) does not list keys in order; use a general purpose bucket");
  }
  url.implied.endpoint = endpoint.value();
  if (!url.implied.region.empty()) TRY(parse_s3_region(url.implied.region));
  return {};
}

Result<bool> parse_parameter_switch(const std::string& text) {
  if (is_one_word_of(lower_case(text), {"true", "t", "yes", "1"})) return true;
  if (is_one_word_of(lower_case(text), {"false", "f", "no", "0"})) return false;
  return refused_text("must be true or false");
}

// `name` is in lower case and without hyphens, since Litestream has both forcePathStyle and force-path-style.
Status take_s3_parameter(const std::string& name, const std::string& value, S3Options& s3) {
  // These tune how Litestream sends an upload, and change nothing about what is stored.
  if (value.empty() || is_one_word_of(name, {"signpayload", "signacceptencoding", "requirecontentmd5",
                                             "putobjectcontentmd5", "concurrency", "partsize"}))
    return {};
  if (name == "endpoint") {
    s3.endpoint = TRY(parse_s3_endpoint(value));
  } else if (name == "region") {
    s3.region = TRY(parse_s3_region(value));
  } else if (name == "forcepathstyle") {
    s3.path_style = TRY(parse_parameter_switch(value));
  } else if (name == "cafile") {
    s3.ca_file = value;
  } else if (name == "ssekmskeyid") {
    if (!is_made_of(value, ":/-_")) return refused_text("must be the id, the ARN or the alias of a KMS key");
    s3.sse = "aws:kms";
    s3.sse_kms_key_id = value;
  } else if (name == "skipverify") {
    if (TRY(parse_parameter_switch(value)))
      return refused_text("certificates are always checked; name your authority's file in the parameter caFile");
  } else {
    return refused_text("is not supported; there are endpoint, region, forcePathStyle, caFile and sseKmsKeyId");
  }
  return {};
}

Status take_s3_parameters(const std::string& query, S3Options& s3) {
  constexpr size_t kNameCharsMax = 24;
  for (size_t at = 0; at < query.size();) {
    const std::string pair = query.substr(at, query.find('&', at) - at);
    at += pair.size() + 1;
    if (pair.empty()) continue;
    const std::string name = pair.substr(0, pair.find('='));
    if (name == pair || !is_made_of(name, "-_") || name.size() > kNameCharsMax) {
      return refused_text("the URL's parameters must be written ?NAME=VALUE&NAME=VALUE");
    }
    std::string plain_name = lower_case(name);
    std::erase(plain_name, '-');
    const Status taken = take_s3_parameter(plain_name, percent_decode(pair.substr(name.size() + 1)), s3);
    if (!taken.ok()) return taken.error().with_context("the URL's parameter " + name);
  }
  return {};
}

Status take_google_bucket(const std::string& name, BucketUrl& url) {
  url.bucket = name;
  if (is_made_of(name, ".-_") && name.size() <= kBucketBytesMax && std::isalnum(name[0])) return {};
  return refused_text("the URL must begin with a bucket's name, as gs://BUCKET/PREFIX");
}

Status take_azure_container(const std::string& server, BucketUrl& url) {
  const size_t at = server.find('@');
  url.bucket = server.substr(at + 1);
  if (at != std::string::npos) url.account = server.substr(0, at);
  if (is_made_of(url.bucket, "-") && url.bucket == lower_case(url.bucket) && url.bucket.size() <= kBucketBytesMax &&
      (url.account.empty() || parse_azure_account(url.account).ok())) {
    return {};
  }
  return refused_text(
      "the URL must be abs://ACCOUNT@CONTAINER/PREFIX or abs://CONTAINER/PREFIX, with both names in lower case; a host "
      "belongs in backup.endpoint, and a key in backup.account-key");
}

}  // namespace

Result<std::vector<std::string>> parse_backup_keys(const std::string& text) {
  if (text.starts_with(kBackupKeyVariable)) return refused_text("has the variable's name before the key");
  return parse_secrets(text);
}

std::optional<std::string> backup_variable(const VariableLookup& variable, const char* name) {
  if (variable) return variable(name);
  const char* text = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): as for the file's
  return text ? std::optional<std::string>(text) : std::nullopt;
}

Result<std::string> parse_backup_url(const std::string& text) {
  if (std::any_of(text.begin(), text.end(), [](unsigned char c) { return c < ' ' || c == 0x7f; })) {
    return refused_text("the URL has a line end or another control character");
  }
  const std::string scheme = text.substr(0, text.find("://"));
  if (scheme != text && is_one_word_of(scheme, {"s3", "gs", "gcs", "abs"})) {
    const std::string rest = text.substr(scheme.size() + 3), path = rest.substr(0, rest.find('?'));
    const std::string url =
        (scheme == "gcs" ? "gs" : scheme) + "://" + without_final_slashes(path) + rest.substr(path.size());
    TRY(split_bucket_url(url));
    return url;
  }
  if (text.starts_with("file:///")) {
    const std::filesystem::path path = text.substr(kFileUrlStart.size());
    const std::string directory = without_final_slashes(path.lexically_normal().string());
    if (directory.empty()) return refused_text("the URL names the root directory");
    return std::string(kFileUrlStart) + directory;
  }
  const std::string shape = std::string("a backup's URL is ") + kBackupUrlShapes;
  if (scheme != text && is_one_word_of(scheme, {"sftp", "webdav", "webdavs", "nats", "oss"})) {
    return refused_text(scheme + ":// is not supported; " + shape);
  }
  if (text.starts_with("file:")) return refused_text(shape + ", with three slashes and an absolute path");
  if (text.starts_with("http")) return refused_text(shape + "; a server's URL belongs in backup.endpoint");
  return refused_text(shape + did_you_mean(text.starts_with('/') ? std::string(kFileUrlStart) + text : ""));
}

StoreKind store_kind_of(const std::string& url) {
  if (url.starts_with(kFileUrlStart)) return StoreKind::kDirectory;
  if (url.starts_with("gs://")) return StoreKind::kGoogle;
  return url.starts_with("abs://") ? StoreKind::kAzure : StoreKind::kS3;
}

Result<BucketUrl> split_bucket_url(const std::string& url) {
  const std::string rest = url.substr(url.find("://") + 3), path = rest.substr(0, rest.find('?'));
  const std::string server = path.substr(0, path.find('/')), prefix = path.substr(server.size());
  const StoreKind kind = store_kind_of(url);
  BucketUrl parts{.prefix = prefix.empty() ? "" : prefix.substr(1) + "/"};
  if (kind == StoreKind::kS3) {
    TRY(take_s3_host(server, parts));
    if (path != rest) TRY(take_s3_parameters(rest.substr(path.size() + 1), parts.implied));
  } else if (path != rest) {
    return refused_text(std::string("the URL has a '?'; a server belongs in backup.endpoint") +
                        (kind == StoreKind::kAzure ? ", and a SAS token in backup.sas-token" : ""));
  } else {
    TRY(kind == StoreKind::kGoogle ? take_google_bucket(server, parts) : take_azure_container(server, parts));
  }
  if (has_odd_segment(prefix)) return refused_text("the URL's prefix has '//', '.' or '..' as a part");
  if (prefix.size() > kPrefixBytesMax) return refused_text("the URL's prefix has more than 800 bytes");
  return parts;
}

std::string backup_directory_of(const std::string& url) {
  return url.starts_with(kFileUrlStart) ? url.substr(kFileUrlStart.size()) : "";
}

Result<std::string> parse_s3_endpoint(const std::string& text) {
  const std::string url = without_final_slashes(text);
  const bool has_scheme = url.starts_with("http://") || url.starts_with("https://");
  const std::string rest = has_scheme ? url.substr(url.find("//") + 2) : url;
  const std::string host = rest.substr(0, rest.find('/')), path = rest.substr(host.size());
  const bool has_port = host.contains(':') && !host.ends_with(']');
  const bool is_plain = is_made_of(host, ".-_:[]") && parse_http_url("http://" + host + (has_port ? "" : ":1")).ok() &&
                        (path.empty() || is_made_of(path, "/.-_~")) && !has_odd_segment(path);
  if (!is_plain) return refused_text("an endpoint is written https://HOST or http://HOST:PORT, without credentials");
  if (has_scheme) return url;
  return (is_loopback_host(host_of_url("http://" + url)) ? "http://" : "https://") + url;
}

Result<std::string> parse_s3_region(const std::string& text) {
  constexpr size_t kRegionCharsMax = 64;
  if (is_made_of(text, "-_") && text.size() <= kRegionCharsMax) return text;
  return refused_text("a region is a word such as us-east-1 or auto");
}

Result<std::string> parse_azure_account(const std::string& text) {
  constexpr size_t kAccountCharsMax = 24;
  if (is_made_of(text, "") && text == lower_case(text) && text.size() <= kAccountCharsMax) return text;
  return refused_text("an account's name has up to 24 lower-case letters and digits");
}

Result<std::string> parse_azure_key(const std::string& text) {
  const std::string digits = text.substr(0, text.find_last_not_of('=') + 1);
  if (is_made_of(digits, "+/") && text.size() % 4 == 0 && text.size() - digits.size() <= 2) return text;
  return refused_text("an account's key is written in base64, as Azure shows it");
}

Result<std::string> parse_sas_token(const std::string& text) {
  const std::string token = text.substr(text.starts_with('?') ? 1 : 0);
  if (is_made_of(token, "&=%-._~:+/,") && ("&" + token).contains("&sig=")) return token;
  return refused_text("a SAS token is the part of a URL behind the '?', such as sv=...&sig=...");
}

std::string host_of_url(const std::string& url) {
  const size_t slashes = url.find("://");
  std::string server = slashes == std::string::npos ? "" : url.substr(slashes + 3);
  server = server.substr(0, server.find_first_of("/?#"));
  server = server.substr(server.rfind('@') + 1);
  return server.substr(0, server.starts_with('[') ? server.find(']') + 1 : server.find(':'));
}

bool is_loopback_host(const std::string& host) {
  const bool is_number = host.find_first_not_of("0123456789.") == std::string::npos;
  return (is_number && host.starts_with("127.")) || host == "[::1]" || ("." + host).ends_with(".localhost");
}

Status take_backup_key_variable(const VariableLookup& variable, BackupOptions& backup) {
  if (!backup.keys.empty() || !backup.key_file.empty()) return {};
  const std::optional<std::string> value = backup_variable(variable, kBackupKeyVariable);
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

}  // namespace litefs
