#include "backup/store/azure_store.h"

#include <atomic>

#include "backup/store/aws_text.h"
#include "backup/store/azure_credentials.h"
#include "backup/store/bucket_store.h"
#include "backup/store/object_age.h"
#include "base/text.h"
#include "config/backup_keys.h"
#include "http/message.h"
#include "json/json.h"
#include "tls/content_md5.h"
#include "tls/crypto.h"

namespace litefs {
namespace {

// The first whose listings tell the directories of a hierarchical namespace from blobs.
constexpr const char* kAzureVersion = "2020-10-02";
constexpr const char* kAzureVersionWithStart = "2026-02-06";
constexpr size_t kAzureListedMax = 5000;
constexpr std::chrono::minutes kAzureClockDifferenceMax{15};

struct AzureCall {
  std::string method = "GET";
  std::string name{};  // empty: the call is about the container
  std::map<std::string, std::string> query{};
  std::map<std::string, std::string> headers{};  // by their names in lower case
  ByteView body{};
  size_t answer_bytes_max = 0;
};

// By Microsoft's "Authorize with Shared Key". `path` is encoded.
std::string shared_key_signature(const AzureCall& call, const std::string& account, const std::string& path,
                                 const std::string& key) {
  std::map<std::string, std::string> headers = call.headers;
  if (!call.body.empty()) headers["content-length"] = std::to_string(call.body.size());
  std::string text = call.method + "\n";
  for (const char* name : {"content-encoding", "content-language", "content-length", "content-md5", "content-type",
                           "date", "if-modified-since", "if-match", "if-none-match", "if-unmodified-since", "range"}) {
    text.append(headers[name]).append("\n");
  }
  for (const auto& [name, value] : call.headers) {
    if (name.starts_with("x-ms-")) text.append(name).append(":").append(value).append("\n");
  }
  text += "/" + account + path;
  for (const auto& [name, value] : call.query) text.append("\n").append(lower_case(name)).append(":").append(value);
  const Digest signature = hmac_sha256(as_bytes(Json(key).bytes()), as_bytes(text));
  return Json::base64(std::string(signature.begin(), signature.end())).text();
}

std::string azure_error_code(const HttpPool::Answer& answer) {
  const std::string code = answer.header("x-ms-error-code");
  return quotable(code.empty() ? xml_text(answer.text(), "Code") : code);
}

class AzureProtocol final : public BucketProtocol {
 public:
  AzureProtocol(const BackupEnvironment& environment, const S3Options& options, AzureAccount account,
                std::string container, std::unique_ptr<HttpPool> http)
      : env_(environment),
        account_(std::move(account)),
        container_(std::move(container)),
        http_(std::move(http)),
        tokens_(env_, *http_, [this, options]() -> Result<AccessToken> {
          if (account_.key.kind != AccessToken::Kind::kNone) return account_.key;
          return find_azure_token(env_, *http_, options);
        }) {}

  Status write(const std::string& name, ByteView bytes, const Condition& condition) override {
    AzureCall call{.method = "PUT",
                   .name = name,
                   .headers = {{"content-md5", content_md5(bytes)},
                               {"content-type", "application/octet-stream"},
                               {"x-ms-blob-type", "BlockBlob"}},
                   .body = bytes};
    if (condition)
      call.headers[condition->empty() ? "if-none-match" : "if-match"] = condition->empty() ? "*" : *condition;
    const TokenAnswer sent = TRY(send(call));
    if (sent.answer.status / 100 == 2) {
      return sent.answer.header("etag").empty() ? strange_answer(*this, "has no ETag") : Status();
    }
    const std::string code = azure_error_code(sent.answer);
    if (condition &&
        (code == "ConditionNotMet" || code == (condition->empty() ? "BlobAlreadyExists" : "BlobNotFound"))) {
      return Error(ErrorCode::kExists, condition->empty() ? "the object exists" : "the object has changed");
    }
    return refusal(call, sent);
  }

  Result<HttpPool::Answer> read(const Read& read) override {
    const AzureCall call{
        .name = read.name, .headers = {{"range", read.range}}, .answer_bytes_max = read.answer_bytes_max};
    TokenAnswer sent = TRY(send(call));
    if (sent.answer.status / 100 == 2 || (sent.answer.status == 416 && !read.range.empty()))
      return std::move(sent.answer);
    return refusal(call, sent);
  }

  std::string version_of(const HttpPool::Answer& answer) const override { return answer.header("etag"); }

  Result<Page> list(const Listing& listing) override {
    const bool has_start = !listing.after.empty() && !lacks_start_;
    const bool passes_over = !listing.after.empty() && !has_start;
    const AzureCall call{
        .query = {{"comp", "list"},
                  {"marker", listing.token},
                  {"maxresults", std::to_string(passes_over ? kAzureListedMax : ObjectStore::kListedMax)},
                  {"prefix", listing.prefix},
                  {"restype", "container"},
                  {"startFrom", has_start ? listing.after : ""}},
        .headers = {{"x-ms-version", has_start ? kAzureVersionWithStart : kAzureVersion}},
        .answer_bytes_max = kListingBytesMax};
    const TokenAnswer sent = TRY(send(call));
    if (sent.answer.status == 200) return read_page(sent.answer.text());
    const bool may_lack_start = is_among(
        azure_error_code(sent.answer),
        {"InvalidHeaderValue", "InvalidQueryParameterValue", "UnsupportedQueryParameter", "FeatureVersionMismatch"});
    if (!has_start || !may_lack_start) return refusal(call, sent);
    lacks_start_ = true;
    return list(listing);
  }

  Status remove(const std::string& name) override {
    const AzureCall call{.method = "DELETE", .name = name};
    const TokenAnswer sent = TRY(send(call));
    return sent.answer.status / 100 == 2 ? Status() : refusal(call, sent);
  }

  void cancel() override { http_->cancel(); }
  const char* service() const override { return "Azure Blob Storage"; }

 private:
  Result<Page> read_page(std::string_view xml) const {
    if (xml_elements(xml, "EnumerationResults").empty()) return strange_answer(*this, "is no listing");
    Page page{.token = xml_text(xml, "NextMarker")};
    page.has_more = !page.token.empty();
    for (const std::string_view blob : xml_elements(xml, "Blob")) {
      if (xml_text(blob, "ResourceType") == "directory") continue;
      ObjectStore::Listed object{.key = xml_text(blob, "Name"), .version = xml_text(blob, "Etag")};
      if (!read_number(xml_text(blob, "Content-Length"), 10, object.size_bytes)) {
        return strange_answer(*this, "has a key without a size");
      }
      page.objects.push_back(std::move(object));
    }
    return page;
  }

  Result<TokenAnswer> send(const AzureCall& call) {
    return send_with_token(env_, *http_, tokens_, [&](const AccessToken& token) { return request_for(call, token); });
  }

  // Headers and parameters without a value are left out.
  HttpPool::Request request_for(AzureCall call, const AccessToken& token) const {
    call.headers.emplace("x-ms-version", kAzureVersion);
    call.headers.emplace("x-ms-date", http_date(env_.clock.wall_ms()));
    for (auto* fields : {&call.headers, &call.query}) {
      std::erase_if(*fields, [](const auto& field) { return field.second.empty(); });
    }
    const std::string url =
        account_.endpoint + "/" + container_ + (call.name.empty() ? "" : "/") + percent_encode(call.name, '/');
    std::string query = query_text(call.query);
    if (token.kind == AccessToken::Kind::kSas) query += (query.empty() ? "" : "&") + token.secret;
    HttpPool::Request request{.method = call.method,
                              .url = url + (query.empty() ? "" : "?") + query,
                              .body = call.body,
                              .answer_bytes_max = std::max(call.answer_bytes_max, kRefusalBytesMax)};
    for (const auto& [name, value] : call.headers) request.headers.push_back((name + ": ").append(value));
    if (token.kind == AccessToken::Kind::kSharedKey) {
      const std::string path = url.substr(url.find('/', url.find("://") + 3));
      request.headers.push_back("authorization: SharedKey " + account_.name + ":" +
                                shared_key_signature(call, account_.name, path, token.secret));
    }
    return request;
  }

  bool is_clock_wrong(const HttpPool::Answer& answer) const {
    const auto theirs = parse_http_date(answer.header("date"));
    const std::chrono::milliseconds ours(env_.clock.wall_ms());
    return theirs && std::chrono::abs(std::chrono::duration_cast<std::chrono::seconds>(ours) -
                                      theirs->time_since_epoch()) > kAzureClockDifferenceMax;
  }

  Error refusal(const AzureCall& call, const TokenAnswer& sent) const {
    const long status = sent.answer.status;
    const std::string code = azure_error_code(sent.answer);
    // A 404 without this code may come from any server, and must not make a backup look empty.
    if (status == 404 && code == "BlobNotFound" && !call.name.empty() && call.method != "PUT") {
      return Error(ErrorCode::kNotFound, "there is no such object");
    }
    const std::string said = store_answer_text(status, code, quotable_line(xml_text(sent.answer.text(), "Message")));
    const auto because = [&](ErrorCode kind, const std::string& why) { return Error(kind, why + " (" + said + ")"); };
    if (code == "ContainerNotFound" || code == "ContainerBeingDeleted") {
      return because(ErrorCode::kInvalid, "there is no container " + container_ + " in the account " + account_.name +
                                              "; correct the URL, or create the container");
    }
    if (status == 403 && sent.token.kind == AccessToken::Kind::kSharedKey && is_clock_wrong(sent.answer)) {
      return because(ErrorCode::kInvalid, "this machine's clock is wrong: it says " + http_date(env_.clock.wall_ms()) +
                                              ", and the store's says " + quotable(sent.answer.header("date")));
    }
    if (status == 401 || status == 403) return because(ErrorCode::kReadOnly, why_denied(sent.token, status, code));
    if (code.starts_with("BlobImmutable"))
      return because(ErrorCode::kReadOnly, "a policy of the container forbids the change");
    if (code == "BlobArchived")
      return because(ErrorCode::kInvalid, "the object is archived; move it to an online tier");
    // The last one: the body was damaged on its way.
    if (is_passing_status(status) || code == "Md5Mismatch") return Error(ErrorCode::kUnavailable, said);
    if (!code.empty() && status != 404) return Error(ErrorCode::kInvalid, said);
    return because(ErrorCode::kInvalid, "the server does not answer as Azure Blob Storage does; check backup.endpoint");
  }

  std::string why_denied(const AccessToken& token, long status, const std::string& code) const {
    const std::string credentials = "the credentials from " + token.source;
    if (code == "KeyBasedAuthenticationNotPermitted") return "the account takes no keys; use a managed identity";
    if (token.kind == AccessToken::Kind::kSharedKey) {
      return credentials + " have a wrong secret for the account " + account_.name +
             ", or its firewall refuses this machine";
    }
    if (status == 401 || code == "AuthenticationFailed")
      return credentials + " are unknown to the store, or have expired";
    return credentials + " are refused; they need " +
           (token.kind == AccessToken::Kind::kSas ? "the permissions read, write, delete and list"
                                                  : "the role Storage Blob Data Contributor") +
           ", and the account's firewall must admit this machine";
  }

  const BackupEnvironment env_;
  const AzureAccount account_;
  const std::string container_;
  const std::unique_ptr<HttpPool> http_;
  CredentialCache<AccessToken> tokens_;
  std::atomic<bool> lacks_start_{false};
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> azure_store(const BackupEnvironment& environment, const BackupOptions& options) {
  const BucketUrl url = TRY(split_bucket_url(options.url));
  AzureAccount account = TRY(find_azure_account(environment, options, url.account));
  Result<std::unique_ptr<HttpPool>> http =
      curl_http_pool(first_variable(environment, {"SSL_CERT_FILE"}), HttpPool::Hedging::kOn);
  if (!http.ok()) return http.error().with_context(options.url);
  return bucket_store(
      std::make_unique<AzureProtocol>(environment, options.s3, std::move(account), url.bucket, std::move(http).value()),
      options.url, url.prefix);
}

}  // namespace litefs
