#include "backup/store/access_token.h"

#include <set>

#include "backup/store/aws_text.h"
#include "backup/store/bucket_store.h"
#include "config/backup_keys.h"
#include "json/json.h"

namespace litefs {
namespace {

constexpr size_t kTokenBytesMax = size_t{64} << 10;
constexpr uint64_t kTokenLifeSecondsMax = uint64_t{24} * 3600;

// App Service gives only the end, in seconds since 1970. A token without either is fetched again every few minutes.
int64_t token_end_ms(const Json& json, int64_t asked_ms) {
  const uint64_t asked_s = static_cast<uint64_t>(asked_ms) / 1000, end_s = json["expires_on"].number();
  uint64_t life_s = json["expires_in"].number();
  if (life_s == 0 && end_s > asked_s) life_s = end_s - asked_s;
  return life_s == 0 ? kNeverExpiresMs : asked_ms + static_cast<int64_t>(std::min(life_s, kTokenLifeSecondsMax)) * 1000;
}

}  // namespace

Error no_credentials(std::string why) { return Error(ErrorCode::kReadOnly, std::move(why)); }

bool fits_in_header(const std::string& text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

Result<std::string> read_token_file(const BackupEnvironment& environment, const std::string& path) {
  const Result<Bytes> bytes = environment.files.read_all(path, kTokenBytesMax);
  if (!bytes.ok()) return no_credentials("the token for the credentials cannot be read: " + bytes.error().message());
  const std::string token(bytes.value().begin(), bytes.value().end());
  return token.substr(0, token.find_last_not_of(" \r\n") + 1);
}

bool is_private_url(const std::string& url) {
  return url.starts_with("https://") || is_loopback_host(host_of_url(url));
}

Result<AccessToken> fetch_access_token(const BackupEnvironment& environment, HttpPool& http, const std::string& source,
                                       const HttpPool::Request& request, const std::set<long>& not_yet) {
  const std::string what = "get credentials from " + source;
  if (!std::all_of(request.headers.begin(), request.headers.end(), fits_in_header)) {
    return no_credentials(what + ": the token has a line end, or is not ASCII");
  }
  const int64_t asked_ms = environment.clock.wall_ms();
  const Result<HttpPool::Answer> sent = http.send(request);
  if (!sent.ok()) return sent.error().with_context(what);
  const long status = sent.value().status;
  const Json json = Json::parse(sent.value().text());
  if (status != 200) {
    const std::string code = quotable(json["error"].text());
    const std::string message = quotable_line(json["error_description"].text() + json["message"].text());
    return Error(is_passing_status(status) || not_yet.contains(status) ? ErrorCode::kUnavailable : ErrorCode::kReadOnly,
                 what + ": it answers " + std::to_string(status) + (code.empty() ? "" : " " + code) +
                     (message.empty() ? "" : ": " + message));
  }
  const std::string token = json["access_token"].text();
  if (token.empty() || !fits_in_header(token)) return no_credentials(what + ": the answer has no access token");
  return AccessToken{AccessToken::Kind::kBearer, token, source, token_end_ms(json, asked_ms)};
}

Result<AccessToken> exchange_for_access_token(const BackupEnvironment& environment, HttpPool& http,
                                              const std::string& source, const std::string& url,
                                              const std::map<std::string, std::string>& form) {
  if (!is_private_url(url)) return no_credentials("the token service for " + source + " must use https");
  const std::string body = query_text(form);
  HttpPool::Request request{.method = "POST",
                            .url = url,
                            .headers = {"Content-Type: application/x-www-form-urlencoded"},
                            .body = as_bytes(body)};
  choose_proxy(environment, request);
  return fetch_access_token(environment, http, source, request);
}

Result<TokenAnswer> send_with_token(const BackupEnvironment& environment, HttpPool& http,
                                    CredentialCache<AccessToken>& tokens,
                                    const std::function<HttpPool::Request(const AccessToken&)>& make_request) {
  AccessToken token = TRY(tokens.current());
  for (bool is_repeated = false;; is_repeated = true) {
    HttpPool::Request request = make_request(token);
    const bool is_bearer = token.kind == AccessToken::Kind::kBearer;
    if (is_bearer && !is_private_url(request.url)) {
      return no_credentials("the token from " + token.source +
                            " would travel in the clear; backup.endpoint must use https");
    }
    if (is_bearer) request.headers.push_back("Authorization: Bearer " + token.secret);
    choose_proxy(environment, request);
    HttpPool::Answer answer = TRY(http.send(request));
    if (answer.status != 401 || !is_bearer || is_repeated) return TokenAnswer{std::move(answer), std::move(token)};
    AccessToken newer = TRY(tokens.in_place_of(token));
    if (newer.secret == token.secret) return TokenAnswer{std::move(answer), std::move(token)};
    token = std::move(newer);
  }
}

}  // namespace litefs
