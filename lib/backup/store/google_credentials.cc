#include "backup/store/google_credentials.h"

#include "backup/store/aws_text.h"
#include "json/json.h"
#include "tls/rsa_signature.h"

namespace litefs {
namespace {

constexpr const char* kGoogleFileVariable = "GOOGLE_APPLICATION_CREDENTIALS";
constexpr const char* kGoogleTokenUrl = "https://oauth2.googleapis.com/token";
constexpr const char* kGoogleScope = "https://www.googleapis.com/auth/devstorage.read_write";
constexpr size_t kGoogleFileBytesMax = size_t{64} << 10;
constexpr uint64_t kAssertionLifeSeconds = 3600;  // the most that Google takes

// RFC 7515 section 2.
std::string base64_url(std::string_view bytes) {
  std::string text = Json::base64(bytes).text();
  std::erase(text, '=');
  std::replace(text.begin(), text.end(), '+', '-');
  std::replace(text.begin(), text.end(), '/', '_');
  return text;
}

// The JSON Web Token by which a service account asks for an access token (RFC 7523).
Result<std::string> signed_assertion(const Json& account, const std::string& audience, int64_t wall_ms) {
  const uint64_t now_s = static_cast<uint64_t>(wall_ms) / 1000;
  const Json header = Json::object({{"alg", "RS256"}, {"typ", "JWT"}, {"kid", account["private_key_id"].text()}});
  const Json claims = Json::object({{"iss", account["client_email"].text()},
                                    {"scope", kGoogleScope},
                                    {"aud", audience},
                                    {"iat", now_s},
                                    {"exp", now_s + kAssertionLifeSeconds}});
  const std::string text = base64_url(header.dump()) + "." + base64_url(claims.dump());
  return text + "." + base64_url(TRY(rsa_sha256_signature(account["private_key"].text(), as_bytes(text))));
}

Result<AccessToken> google_token_by_file(const BackupEnvironment& environment, HttpPool& http, const Bytes& bytes,
                                         const std::string& source) {
  const Json file = Json::parse(std::string(bytes.begin(), bytes.end()));
  const std::string type = file["type"].text();
  const std::string url = file["token_uri"].text().empty() ? kGoogleTokenUrl : file["token_uri"].text();
  if (type == "service_account") {
    const Result<std::string> assertion = signed_assertion(file, url, environment.clock.wall_ms());
    if (!assertion.ok()) return no_credentials(source + ": " + assertion.error().message());
    return exchange_for_access_token(
        environment, http, source, url,
        {{"grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"}, {"assertion", assertion.value()}});
  }
  if (type == "authorized_user") {
    std::map<std::string, std::string> form = {{"grant_type", "refresh_token"}};
    for (const char* name : {"client_id", "client_secret", "refresh_token"}) form[name] = file[name].text();
    return exchange_for_access_token(environment, http, source, url, form);
  }
  return no_credentials(source +
                        (type.empty() ? " is no JSON file with credentials" : " has the type " + quotable(type)) +
                        "; use a service account's key, or a user's login by gcloud");
}

Result<AccessToken> google_token_by_metadata(const BackupEnvironment& environment, HttpPool& http) {
  const std::string host = first_variable(environment, {"GCE_METADATA_HOST"});
  const HttpPool::Request request{.url = "http://" + (host.empty() ? "169.254.169.254" : host) +
                                         "/computeMetadata/v1/instance/service-accounts/default/token",
                                  .headers = {"Metadata-Flavor: Google"},
                                  .limits = kMetadataLimits};
  Result<AccessToken> token = fetch_access_token(environment, http, "Google's metadata server", request);
  if (token.ok() || token.error().code() == ErrorCode::kCancelled) return token;
  return token.error().with_message(std::string("there are no credentials; set ") + kGoogleFileVariable +
                                    ", or on Google Cloud attach a service account (" + token.error().message() + ")");
}

}  // namespace

Result<AccessToken> find_google_token(const BackupEnvironment& environment, HttpPool& http, const S3Options& options) {
  if (const std::string path = credential_variable(environment, options, kGoogleFileVariable); !path.empty()) {
    const std::string source = std::string("the file in ") + kGoogleFileVariable;
    const Result<Bytes> bytes = environment.files.read_all(path, kGoogleFileBytesMax);
    if (bytes.ok()) return google_token_by_file(environment, http, bytes.value(), source);
    // The error would repeat the value, and some people put the key itself there, as JSON or in base64.
    const bool is_path = path.size() < 256 && !path.contains('{');
    return no_credentials(is_path ? source + " cannot be read: " + bytes.error().message()
                                  : kGoogleFileVariable + std::string(" must have a file's path, not its content"));
  }
  std::string folder = first_variable(environment, {"CLOUDSDK_CONFIG"});
  const std::string home = first_variable(environment, {"HOME"});
  if (folder.empty() && !home.empty()) folder = home + "/.config/gcloud";
  if (!folder.empty()) {
    const std::string path = folder + "/application_default_credentials.json";
    const Result<Bytes> bytes = environment.files.read_all(path, kGoogleFileBytesMax);
    if (bytes.ok()) return google_token_by_file(environment, http, bytes.value(), path);
  }
  return google_token_by_metadata(environment, http);
}

}  // namespace litefs
