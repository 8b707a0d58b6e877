// The credentials for S3, from the first of these that is set up:
//
//   1. backup.access-key-id, or backup.profile
//   2. AWS_ACCESS_KEY_ID
//   3. a web identity: AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN
//   4. the profile that AWS_PROFILE names, or the default one
//   5. a container's endpoint: AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or _FULL_URI
//   6. the instance's role (IMDSv2), only with backup.instance-role
//
// They are fetched when a request needs them, and again before they expire. If that fails, the old ones serve as long
// as they last. No message repeats a secret. Thread rule: any thread that may block, many at once.
#pragma once

#include <limits>
#include <optional>

#include "backup/store/aws_settings.h"

namespace litefs {

struct AwsCredentials {
  std::string access_key_id{};
  std::string secret_access_key{};
  std::string session_token{};
  std::string source{};                                      // for people
  int64_t expires_ms = std::numeric_limits<int64_t>::max();  // since 1970

  bool operator==(const AwsCredentials&) const = default;
};

class AwsCredentialCache {
 public:
  // `region` is that of the token service.
  AwsCredentialCache(const BackupEnvironment& environment, HttpPool& http, S3Options options, std::string region)
      : env_(environment), http_(http), options_(std::move(options)), region_(std::move(region)) {}

  // kReadOnly: there are none, or their source refuses. Otherwise the errors of HttpPool.
  Result<AwsCredentials> current();
  // Says that the store no longer takes these, so that current() fetches again.
  void distrust(const AwsCredentials& refused);

 private:
  bool has_usable() const REQUIRES(mutex_);
  Result<AwsCredentials> keep(const Result<AwsCredentials>& fetched) REQUIRES(mutex_);

  const BackupEnvironment& env_;
  HttpPool& http_;
  const S3Options options_;
  const std::string region_;
  Mutex mutex_;  // a leaf
  CondVar fetch_ended_;
  bool is_fetching_ GUARDED_BY(mutex_) = false;
  std::optional<AwsCredentials> credentials_ GUARDED_BY(mutex_);
  std::optional<Error> failure_ GUARDED_BY(mutex_);  // of the last fetch
  int64_t renew_at_ms_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
