#include "backup/store/google_store.h"

#include <atomic>

#include "backup/store/aws_text.h"
#include "backup/store/bucket_store.h"
#include "backup/store/google_credentials.h"
#include "base/text.h"
#include "config/backup_keys.h"
#include "json/json.h"
#include "tls/content_md5.h"

namespace litefs {
namespace {

struct GooglePlace {
  std::string endpoint{};  // without a final '/'
  std::string bucket{};
  bool is_emulator = false;
};

Result<GooglePlace> find_google_place(const BackupEnvironment& environment, const BackupOptions& options,
                                      const std::string& bucket) {
  std::string endpoint = options.s3.endpoint, source = "backup.endpoint";
  const std::string emulator = endpoint.empty() ? first_variable(environment, {"STORAGE_EMULATOR_HOST"}) : "";
  if (!emulator.empty()) {
    endpoint = (emulator.contains("://") ? "" : "http://") + emulator;
    source = "STORAGE_EMULATOR_HOST";
  }
  const Result<std::string> parsed = parse_s3_endpoint(endpoint.empty() ? "https://storage.googleapis.com" : endpoint);
  if (!parsed.ok()) return parsed.error().with_context(source);
  // Google's libraries take the endpoint with this path.
  constexpr std::string_view kApiPath = "/storage/v1";
  const std::string& url = parsed.value();
  return GooglePlace{url.substr(0, url.size() - (url.ends_with(kApiPath) ? kApiPath.size() : 0)), bucket,
                     !emulator.empty()};
}

class GoogleProtocol final : public BucketProtocol {
 public:
  GoogleProtocol(const BackupEnvironment& environment, const S3Options& options, GooglePlace place,
                 std::unique_ptr<HttpPool> http)
      : env_(environment), place_(std::move(place)), http_(std::move(http)), tokens_(env_, *http_, [this, options] {
          if (!place_.is_emulator) return find_google_token(env_, *http_, options);
          return Result<AccessToken>(AccessToken{.source = "STORAGE_EMULATOR_HOST"});
        }) {}

  Status write(const std::string& name, ByteView bytes, const Condition& condition) override {
    std::map<std::string, std::string> query = {{"uploadType", "media"}, {"name", name}};
    if (condition) query["ifGenerationMatch"] = condition->empty() ? "0" : *condition;
    HttpPool::Request request{.method = "POST",
                              .url = place_.endpoint + "/upload" + objects_path() + "?" + query_text(query),
                              .headers = {"Content-Type: application/octet-stream"},
                              .body = bytes};
    const std::string md5 = content_md5(bytes);
    if (!md5.empty()) request.headers.push_back("X-Goog-Hash: md5=" + md5);
    const TokenAnswer sent = TRY(send(request));
    if (condition && sent.answer.status == 412) {
      return Error(ErrorCode::kExists, condition->empty() ? "the object exists" : "the object has changed");
    }
    if (sent.answer.status / 100 != 2) return refusal(sent, "storage.objects.create and storage.objects.delete");
    const Json object = Json::parse(sent.answer.text());
    if (object["generation"].number() == 0) return strange_answer(*this, "has no generation");
    const std::string stored_md5 = object["md5Hash"].text();
    if (md5.empty() || stored_md5.empty() || stored_md5 == md5) return {};
    return Error(ErrorCode::kUnavailable, "the object was damaged on its way");
  }

  Result<HttpPool::Answer> read(const Read& read) override {
    HttpPool::Request request{.url = object_url(read.name) + "?alt=media",
                              .answer_bytes_max = std::max(read.answer_bytes_max, kRefusalBytesMax)};
    if (!read.range.empty()) request.headers.push_back("Range: " + read.range);
    TokenAnswer sent = TRY(send(request));
    const long status = sent.answer.status;
    if (status / 100 == 2 || (status == 416 && !read.range.empty())) return std::move(sent.answer);
    return status == 404 ? absence(read.name, sent.answer) : refusal(sent, "storage.objects.get");
  }

  std::string version_of(const HttpPool::Answer& answer) const override { return answer.header("x-goog-generation"); }

  Result<Page> list(const Listing& listing) override {
    std::map<std::string, std::string> query = {{"fields", "kind,nextPageToken,items(name,size,generation)"},
                                                {"maxResults", std::to_string(ObjectStore::kListedMax)},
                                                {"pageToken", listing.token},
                                                {"prefix", listing.prefix},
                                                {"startOffset", listing.after}};
    std::erase_if(query, [](const auto& parameter) { return parameter.second.empty(); });
    const TokenAnswer sent = TRY(send(
        {.url = place_.endpoint + objects_path() + "?" + query_text(query), .answer_bytes_max = kListingBytesMax}));
    if (sent.answer.status != 200) return refusal(sent, "storage.objects.list");
    const Json json = Json::parse(sent.answer.text());
    if (json["kind"].text() != "storage#objects") return strange_answer(*this, "is no listing");
    has_listed_ = true;
    Page page{.token = json["nextPageToken"].text()};
    page.has_more = !page.token.empty();
    for (const Json& item : json["items"].items()) {
      page.objects.push_back({item["name"].text(), item["size"].number(), item["generation"].text()});
    }
    return page;
  }

  Status remove(const std::string& name) override {
    const TokenAnswer sent = TRY(send({.method = "DELETE", .url = object_url(name)}));
    if (sent.answer.status / 100 == 2) return {};
    return sent.answer.status == 404 ? absence(name, sent.answer) : refusal(sent, "storage.objects.delete");
  }

  void cancel() override { http_->cancel(); }
  const char* service() const override { return "Google Cloud Storage"; }

 private:
  std::string objects_path() const { return "/storage/v1/b/" + place_.bucket + "/o"; }
  std::string object_url(const std::string& name) const {
    return place_.endpoint + objects_path() + "/" + percent_encode(name);
  }

  Result<TokenAnswer> send(const HttpPool::Request& request) {
    return send_with_token(env_, *http_, tokens_, [&](const AccessToken&) { return request; });
  }

  // What a 404 for an object means. A missing bucket has the same status and reason, and so may any other server. So a
  // listing decides, unless one has shown the bucket before and the answer has Google's words.
  Error absence(const std::string& name, const HttpPool::Answer& answer) {
    const bool is_said = answer.text().contains("No such object: " + place_.bucket + "/");
    if (!is_said || !has_listed_) {
      const Result<Page> page = list({.prefix = name});
      if (!page.ok()) return page.error();
      const std::vector<ObjectStore::Listed>& objects = page.value().objects;
      if (!is_said && (objects.empty() ? page.value().has_more : objects.front().key == name)) {
        return Error(ErrorCode::kUnavailable, "the store answers 404, but its listing does not confirm that");
      }
    }
    return Error(ErrorCode::kNotFound, "there is no such object");
  }

  // A refusal of a download is plain text, and any other is JSON.
  Error refusal(const TokenAnswer& sent, const char* permissions) const {
    const long status = sent.answer.status;
    const Json error = Json::parse(sent.answer.text())["error"];
    const bool is_plain = error.is_null() && !sent.answer.text().starts_with('<');
    const std::string message = quotable_line(is_plain ? std::string(sent.answer.text()) : error["message"].text());
    const std::string said = store_answer_text(status, quotable(error["errors"].at(0)["reason"].text()), message);
    const auto because = [&](ErrorCode code, const std::string& why) { return Error(code, why + " (" + said + ")"); };
    const std::string credentials = "the credentials from " + sent.token.source;
    // The last one: the body was damaged on its way.
    if (is_passing_status(status) || (status == 400 && message.contains("MD5"))) {
      return Error(ErrorCode::kUnavailable, said);
    }
    if (place_.is_emulator && (status == 401 || status == 403)) {
      return because(ErrorCode::kReadOnly,
                     "STORAGE_EMULATOR_HOST sends no credentials; name the server in backup.endpoint");
    }
    if (status == 401) return because(ErrorCode::kReadOnly, credentials + " are unknown to the store, or have expired");
    if (status == 403) {
      return because(ErrorCode::kReadOnly,
                     credentials + " are refused; they need " + permissions + ", as the role Storage Object User has");
    }
    if (!error.is_object()) {
      return because(ErrorCode::kInvalid,
                     "the server does not answer as Google Cloud Storage does; check backup.endpoint");
    }
    if (status != 404) return Error(ErrorCode::kInvalid, said);
    return because(ErrorCode::kInvalid,
                   "there is no bucket " + place_.bucket + "; correct the URL, or create the bucket");
  }

  const BackupEnvironment env_;
  const GooglePlace place_;
  const std::unique_ptr<HttpPool> http_;
  CredentialCache<AccessToken> tokens_;
  std::atomic<bool> has_listed_{false};
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> google_store(const BackupEnvironment& environment, const BackupOptions& options) {
  const BucketUrl url = TRY(split_bucket_url(options.url));
  GooglePlace place = TRY(find_google_place(environment, options, url.bucket));
  Result<std::unique_ptr<HttpPool>> http =
      curl_http_pool(first_variable(environment, {"SSL_CERT_FILE"}), HttpPool::Hedging::kOn);
  if (!http.ok()) return http.error().with_context(options.url);
  return bucket_store(
      std::make_unique<GoogleProtocol>(environment, options.s3, std::move(place), std::move(http).value()), options.url,
      url.prefix);
}

}  // namespace litefs
