// The keys of litefs.yml below `backup` (docs/operate/backup.md). Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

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
  std::string mount_note{};  // no key: the file in which a node notes the mount of a file:// store

  bool is_on() const { return !url.empty(); }
};

}  // namespace litefs
