// What the sources of credentials have in common, and OAuth 2.0's access tokens (RFC 6749), which Google and Azure use.
// No message repeats a secret. Thread rule: any thread that may block.
#pragma once

#include <set>

#include "backup/store/aws_settings.h"
#include "backup/store/credential_cache.h"

namespace litefs {

inline constexpr HttpPool::Limits kMetadataLimits{.connect_ms = 2000, .stall_s = 5};

struct AccessToken {
  enum class Kind { kNone, kBearer, kSharedKey, kSas };
  Kind kind = Kind::kNone;
  std::string secret{};
  std::string source{};                  // for people
  int64_t expires_ms = kNeverExpiresMs;  // since 1970

  bool operator==(const AccessToken&) const = default;
};

// kReadOnly.
Error no_credentials(std::string why);
bool fits_in_header(const std::string& text);
// Without blanks at its end. The platform replaces such a file from time to time.
Result<std::string> read_token_file(const BackupEnvironment& environment, const std::string& path);
// Whether what is sent there is encrypted, or stays on this machine.
bool is_private_url(const std::string& url);

// Reads the JSON of RFC 6749 section 5 from the answer. kReadOnly: the source refuses, or is none. Otherwise
// kUnavailable, also for the statuses in `not_yet`, and the errors of HttpPool.
Result<AccessToken> fetch_access_token(const BackupEnvironment& environment, HttpPool& http, const std::string& source,
                                       const HttpPool::Request& request, const std::set<long>& not_yet = {});
// The same by a POST of a form to a token service, whose URL must be private.
Result<AccessToken> exchange_for_access_token(const BackupEnvironment& environment, HttpPool& http,
                                              const std::string& source, const std::string& url,
                                              const std::map<std::string, std::string>& form);

struct TokenAnswer {
  HttpPool::Answer answer;
  AccessToken token;  // with which the request went out
};
// Sends what `make_request` makes for the present token, and once more if the answer is 401 and there is a newer one.
// A bearer token is added here, and only to a private URL.
Result<TokenAnswer> send_with_token(const BackupEnvironment& environment, HttpPool& http,
                                    CredentialCache<AccessToken>& tokens,
                                    const std::function<HttpPool::Request(const AccessToken&)>& make_request);

}  // namespace litefs
