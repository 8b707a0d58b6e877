// The credentials for S3, from the first of these that is set up:
//
//   1. backup.access-key-id, or backup.profile
//   2. AWS_ACCESS_KEY_ID, or else LITESTREAM_ACCESS_KEY_ID
//   3. a web identity: AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN
//   4. the profile that AWS_PROFILE names, or the default one
//   5. a container's endpoint: AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or _FULL_URI
//   6. the instance's role (IMDSv2), only with backup.instance-role
//
// No message repeats a secret. Thread rule: any thread that may block.
#pragma once

#include "backup/store/access_token.h"

namespace litefs {

struct AwsCredentials {
  std::string access_key_id{};
  std::string secret_access_key{};
  std::string session_token{};
  std::string source{};                  // for people
  int64_t expires_ms = kNeverExpiresMs;  // since 1970

  bool operator==(const AwsCredentials&) const = default;
};

// `region` is that of the token service. kReadOnly: there are none, or their source refuses. Otherwise the errors of
// HttpPool.
Result<AwsCredentials> find_aws_credentials(const BackupEnvironment& environment, HttpPool& http,
                                            const S3Options& options, const std::string& region);

}  // namespace litefs
