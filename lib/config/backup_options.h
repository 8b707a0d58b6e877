// The keys of litefs.yml below `backup` (docs/operate/backup.md). Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"

namespace litefs {

// What is empty here is taken from the environment and from AWS's files, as AWS's tools do it. The
// endpoint and the hiding of credentials are for Google's and Azure's stores too.
struct S3Options {
  std::string endpoint{};
  std::string region{};
  std::string access_key_id{};
  std::string secret_access_key{};
  std::string profile{};
  std::string ca_file{};             // the authority of the server's certificate; "~/" is the home directory
  std::optional<bool> path_style{};  // nothing: wherever an endpoint is given
  bool has_bare_etags = false;       // If-Match takes them without quotes. The lease finds that out
  bool uses_instance_role = false;
  std::string sse{};  // the server-side encryption that uploads ask for
  std::string sse_kms_key_id{};
  bool hides_credentials = false;
  std::map<std::string, std::string> hidden_variables{};  // what that has taken out of the environment
};

// What is empty here is taken from the environment.
struct AzureOptions {
  std::string account_name{};
  std::string account_key{};  // in base64
  std::string sas_token{};    // without a '?' before it
};

struct BackupOptions {
  std::string url{};  // as parse_backup_url() returns it; empty: there is no backup
  S3Options s3{};
  AzureOptions azure{};

  // At most one of these two is set. With neither, objects are not encrypted.
  std::vector<std::string> keys{};  // the newer one first
  std::string key_file{};

  int64_t interval_ms = 1000;  // between two uploads of new transactions
  int64_t retention_ms = 30LL * 24 * 3600 * 1000;
  int64_t stop_timeout_ms = 20'000;  // for the last upload of a node that stops
  std::string heartbeat_url{};       // empty: none
  int64_t heartbeat_ms = 300'000;
  bool restores_if_empty = false;
  std::string seed_url{};     // backup.seed-from: another backup, which is only read
  std::string environment{};  // backup.environment, LITEFS_ENVIRONMENT or the platform's; empty: it has no name
  // A running container hands the lease only to a container with the same value, such as "production of shop".
  // backup.environment alone leaves it empty, because a test run of the same image has that key too.
  std::string deploy_environment{};
  // Reached as `url` is. A node does not begin empty if one of these has a backup.
  std::vector<std::string> former_urls{};
  std::string mount_note{};          // no key: the file in which a node notes the mount of a file:// store
  bool is_for_litefs_cloud = false;  // `type: litefs-cloud`, which is an error. The section's `url` is then not read

  bool is_on() const { return !url.empty(); }
};

// These check one value each. No message repeats the value, which may be a secret.
//
// Checks "[http[s]://]HOST[:PORT][/PATH]", and returns it with a scheme and without a final '/'. A bare host gets
// https, or http if it is this machine.
Result<std::string> parse_s3_endpoint(const std::string& text);
Result<std::string> parse_s3_region(const std::string& text);
Result<std::string> parse_azure_account(const std::string& text);
Result<std::string> parse_azure_key(const std::string& text);
// Returns the token without a '?' before it.
Result<std::string> parse_sas_token(const std::string& text);
// Checks one of these, and returns it without a final '/' in its path, and with gs for gcs. A '%' in the path is no
// escape.
//
//   s3://BUCKET[.HOST]/PREFIX[?NAME=VALUE&...]      the hosts and the parameters are Litestream's
//   gs://BUCKET/PREFIX
//   abs://[ACCOUNT@]CONTAINER/PREFIX
//   file:///PATH
Result<std::string> parse_backup_url(const std::string& text);

namespace parser {
Result<std::string> printable_word(const std::string& text);
Result<std::string> heartbeat_url(const std::string& text);
Result<std::string> server_side_encryption(const std::string& text);
Status backup_url(const KeyValue& value, BackupOptions& backup);
Status backup_urls(const KeyValue& value, std::vector<std::string>& urls);
Status encryption_keys(const KeyValue& value, std::vector<std::string>& keys);
Status encryption_key_file(const KeyValue& value, std::string& field);
Status backup_type(const KeyValue& value, BackupOptions& backup);
Status backup_path(const KeyValue& value, BackupOptions& backup);
}  // namespace parser

void add_backup_keys(auto& keys, BackupOptions& backup) {
  constexpr parser::OptionalText kWord{parser::printable_word};
  constexpr int64_t kOneHourMs = 3'600'000;
  keys.add("backup.url", backup, parser::backup_url,
           "The store: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `abs://ACCOUNT@CONTAINER/PREFIX`, or `file:///PATH` "
           "for a directory outside `data.dir` and `fuse.dir`. It must not be empty.")
      .in_litefs();

  S3Options& s3 = backup.s3;
  keys.add("backup.endpoint", s3.endpoint, parser::OptionalText{parse_s3_endpoint},
           "The server, such as `https://t3.storage.dev` or `http://minio:9000`. A bare host gets `https://`, or "
           "`http://` if it is this machine.")
      .derived_default(
          "for S3 the URL's, `LITESTREAM_S3_ENDPOINT`, `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, the profile's, or "
          "Amazon's; else Google's or Azure's");
  keys.add("backup.region", s3.region, parser::OptionalText{parse_s3_region}, "The bucket's region.")
      .derived_default("the URL's, `AWS_REGION`, `AWS_DEFAULT_REGION`, the profile's, or `us-east-1`");
  keys.add("backup.access-key-id", s3.access_key_id, kWord,
           "The access key for S3. It needs `backup.secret-access-key`.")
      .derived_default("`AWS_ACCESS_KEY_ID`");
  keys.add("backup.secret-access-key", s3.secret_access_key, kWord, "The access key's secret.")
      .derived_default("`AWS_SECRET_ACCESS_KEY`");
  keys.add("backup.profile", s3.profile, kWord, "The profile in `~/.aws/credentials` and `~/.aws/config`.")
      .derived_default("`AWS_PROFILE`, or `default`");
  keys.add("backup.path-style", s3.path_style, parse_bool,
           "Whether the bucket's name is in the path of a request. Otherwise it is in the host name.")
      .derived_default("`true` if there is an endpoint");
  keys.add("backup.ca-file", s3.ca_file, parser::optional_path,
           "A PEM file with the certificate authority of an S3 server.")
      .derived_default("the URL's, `AWS_CA_BUNDLE`, or the system's authorities");
  keys.add("backup.instance-role", s3.uses_instance_role,
           "Asks an EC2 instance's metadata service for credentials, if there are no others.");
  keys.add("backup.hide-credentials", s3.hides_credentials, "Keeps the store's key from the application under `exec`.");
  keys.add("backup.sse", s3.sse, parser::OptionalText{parser::server_side_encryption},
           "The server-side encryption that uploads ask for: `AES256`, `aws:kms` or `aws:kms:dsse`.")
      .derived_default("the bucket's");
  keys.add("backup.sse-kms-key-id", s3.sse_kms_key_id, kWord, "The KMS key for `backup.sse`.")
      .derived_default("AWS's key for S3");

  AzureOptions& azure = backup.azure;
  keys.add("backup.account-name", azure.account_name, parser::OptionalText{parse_azure_account},
           "The storage account in Azure.")
      .derived_default("the URL's, `AZURE_STORAGE_ACCOUNT`, or the connection string's");
  keys.add("backup.account-key", azure.account_key, parser::OptionalText{parse_azure_key}, "The storage account's key.")
      .derived_default("from variables");
  keys.add("backup.sas-token", azure.sas_token, parser::OptionalText{parse_sas_token},
           "A shared access signature, with or without its `?`. It wins over the account's key.")
      .derived_default("from variables");

  keys.add("backup.key", backup.keys, parser::encryption_keys,
           "The key that encrypts the backup, made by `litefs secret new`. During a change a list of two, the new one "
           "first. Without a key, nothing is encrypted.")
      .derived_default("`LITEFS_BACKUP_KEY`");
  keys.add("backup.key-file", backup.key_file, parser::encryption_key_file,
           "A file with the key, or with two on a line each.");
  keys.add("backup.interval", backup.interval_ms,
           parser::Duration{.min_ms = 10, .max_ms = kOneHourMs, .error = "must be 10ms to 1h"},
           "The shortest time between two uploads of new transactions: `10ms` to `1h`.");
  keys.add("backup.retention", backup.retention_ms,
           parser::Duration{.min_ms = 1000, .error = "is under one second; to keep everything, write 36500d"},
           "How far back you can restore; at least `1s`. `d` means 24 hours, in every duration.");
  keys.add("backup.stop-timeout", backup.stop_timeout_ms, parser::Duration{.max_ms = kOneHourMs, .error = "is over 1h"},
           "How long a stopping node tries to upload the rest; at most `1h`.");
  keys.add(
      "backup.heartbeat-url", backup.heartbeat_url, parser::OptionalText{parser::heartbeat_url},
      "A monitor's URL. The primary requests it while the backup works, unless the node runs inside an application.");
  keys.add("backup.heartbeat-interval", backup.heartbeat_ms,
           parser::Duration{.min_ms = 1000, .error = "is under one second"},
           "The time between those requests; at least `1s`.");
  keys.add("backup.restore-if-empty", backup.restores_if_empty,
           "Lets a node restore at its start: all databases if no node has data, or a file that is gone. The node does "
           "not start on data from which the backup cannot go on.")
      .default_exception("always `true` with the lease `bucket`");
  keys.add("backup.seed-from", backup.seed_url, parser::OptionalText{parse_backup_url},
           "The URL of another backup, which is only read. If the node and its own backup are empty, it begins with a "
           "copy of that one. It implies `restore-if-empty`. An empty value is none.");
  keys.add("backup.environment", backup.environment, parser::any_text,
           "A name such as `production`. The backup keeps the first one, and a new node with another name does not "
           "start. The default is `LITEFS_ENVIRONMENT`, or what the platform says.")
      .derived_default("from variables");
  keys.add("backup.former-urls", backup.former_urls, parser::backup_urls,
           "Further prefixes where Litestream kept these databases. A node without data does not start empty if one "
           "has such a backup.");
  keys.add("backup.type", backup, parser::backup_type,
           "LiteFS's key, which is not needed. `file` goes with `backup.path`, an empty value turns the section off, "
           "and `litefs-cloud` is an error.")
      .in_litefs();
  keys.add("backup.path", backup, parser::backup_path,
           "LiteFS's way to write `backup.url: file://PATH`. Backups that LiteFS made cannot be read.")
      .in_litefs();
}

// Looks at the `type` of the section `backup`, before its keys are read. False: the type is empty, which is LiteFS's
// way to turn backups off, so the keys must not be read.
bool begin_backup_section(const KeyValue& section, BackupOptions& backup);
// Takes the defaults from environment variables, and reports keys that do not fit each other.
void finish_backup_keys(ValueReader& reader, Options& options);

}  // namespace litefs
