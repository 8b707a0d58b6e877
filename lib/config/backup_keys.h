// What locates and unlocks a backup: the parts of its URL, and its encryption keys. backup_options.h declares the
// parsers of single values. No message repeats a secret. Thread rule: any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/backup_options.h"
#include "config/options.h"
#include "config/values.h"
#include "env/file.h"

namespace litefs {

inline constexpr const char* kBackupKeyVariable = "LITEFS_BACKUP_KEY";
inline constexpr const char* kBackupUrlShapes =
    "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, abs://ACCOUNT@CONTAINER/PREFIX or file:///PATH";

enum class StoreKind { kDirectory, kS3, kGoogle, kAzure };

// What the URL of a bucket or a container says.
struct BucketUrl {
  std::string bucket{};
  std::string prefix{};   // empty, or with its final '/'
  std::string account{};  // Azure's, if the URL has it
  S3Options implied{};    // by a provider's host and by the parameters
};

// Of a URL that has been parsed.
StoreKind store_kind_of(const std::string& url);
// Takes a parsed URL apart that is no directory's.
Result<BucketUrl> split_bucket_url(const std::string& url);
// The directory of a file:// URL that has been parsed. Empty for any other URL.
std::string backup_directory_of(const std::string& url);

// Of "scheme://host:port/path": the host, with the brackets of an IPv6 address.
std::string host_of_url(const std::string& url);
bool is_loopback_host(const std::string& host);

// An environment variable. It counts also if the file's variables are not replaced, and `variable` is empty.
std::optional<std::string> backup_variable(const VariableLookup& variable, const char* name);
// One encryption key, or the new and the old key (tls/secret.h).
Result<std::vector<std::string>> parse_backup_keys(const std::string& text);
// Takes the value of LITEFS_BACKUP_KEY, unless the options have a key or a key file. An empty `variable` stands for the
// process's environment.
Status take_backup_key_variable(const VariableLookup& variable, BackupOptions& backup);
// Those of the options, or of their file. Empty if the options have none.
Result<std::vector<std::string>> load_backup_keys(FileSystem& files, const BackupOptions& backup);

}  // namespace litefs
