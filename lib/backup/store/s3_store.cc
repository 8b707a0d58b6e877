#include "backup/store/s3_store.h"

#include <algorithm>

#include "backup/store/aws_text.h"
#include "backup/store/object_age.h"
#include "backup/store/s3_errors.h"
#include "base/text.h"
#include "config/backup_keys.h"

namespace litefs {
namespace {

constexpr const char* kUsualRegion = "us-east-1";
constexpr size_t kListingBytesMax = size_t{16} << 20;
// A versioned bucket answers pages without objects while it passes over deleted ones.
constexpr int kEmptyPagesMax = 10'000;
constexpr int kSendingsMax = 3;

struct S3Place {
  S3Bucket bucket{};
  std::string prefix{};  // empty, or with its final '/'
  bool is_region_guessed = false;
  std::string authorities_path{};
};

// The first that is not empty of an option, some variables and a key of the profile. `parse` checks it.
Result<std::string> chosen_setting(const BackupEnvironment& environment, const std::string& option,
                                   std::initializer_list<const char*> variables, const std::string& of_profile,
                                   Result<std::string> (*parse)(const std::string&)) {
  std::string text = option, source = "the backup's settings";
  for (const char* name : variables) {
    if (!text.empty()) break;
    text = first_variable(environment, {name});
    source = name;
  }
  if (text.empty()) {
    text = of_profile;
    source = "the AWS profile";
  }
  Result<std::string> parsed = text.empty() ? text : parse(text);
  return parsed.ok() ? parsed : parsed.error().with_context(source);
}

Result<S3Place> find_place(const BackupEnvironment& environment, const BackupOptions& options) {
  const S3Options& s3 = options.s3;
  // Without a profile that is named, its endpoint would be missed, and requests would go to Amazon.
  const Result<AwsProfile> read = read_aws_profile(environment, s3);
  if (!read.ok() && s3.endpoint.empty()) return read.error();
  const AwsProfile profile = read.ok() ? read.value() : AwsProfile();
  const std::string path = options.url.substr(options.url.find("//") + 2) + "/";
  S3Place place{.prefix = path.substr(path.find('/') + 1)};
  S3Bucket& bucket = place.bucket;
  bucket.name = path.substr(0, path.find('/'));
  bucket.sse = s3.sse;
  bucket.sse_kms_key_id = s3.sse_kms_key_id;
  bucket.endpoint = TRY(chosen_setting(environment, s3.endpoint, {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"},
                                       profile.value("endpoint_url"), parse_s3_endpoint));
  bucket.region = TRY(chosen_setting(environment, s3.region, {"AWS_REGION", "AWS_DEFAULT_REGION"},
                                     profile.value("region"), parse_s3_region));
  place.is_region_guessed = bucket.region.empty();
  if (place.is_region_guessed) bucket.region = kUsualRegion;
  if (bucket.region == "auto" && bucket.endpoint.empty()) {
    return Error(ErrorCode::kInvalid, "Amazon has no region 'auto'; name the store's server in backup.endpoint");
  }
  // A certificate for *.HOST covers no name with a dot.
  const bool fits_host = bucket.name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos;
  bucket.is_in_path = s3.path_style.value_or(!bucket.endpoint.empty() || !fits_host);
  const std::string host = host_of_url(bucket.endpoint);
  const bool is_address = host.starts_with('[') || host.find_first_not_of("0123456789.") == std::string::npos;
  if (!bucket.is_in_path && !host.empty() && is_address) {
    return Error(ErrorCode::kInvalid, "backup.path-style must be true if the endpoint is an IP address");
  }
  place.authorities_path = first_variable(environment, {"AWS_CA_BUNDLE"});
  if (place.authorities_path.empty()) place.authorities_path = profile.value("ca_bundle");
  if (place.authorities_path.empty()) place.authorities_path = first_variable(environment, {"SSL_CERT_FILE"});
  return place;
}

class S3Store final : public ObjectStore {
 public:
  S3Store(const BackupEnvironment& environment, const BackupOptions& options, const S3Place& place,
          std::unique_ptr<HttpPool> http, const HttpPool::Limits& limits)
      : env_(environment),
        url_(options.url),
        prefix_(place.prefix),
        is_region_guessed_(place.is_region_guessed),
        has_bare_etags_(options.s3.has_bare_etags),
        limits_(limits),
        http_(std::move(http)),
        credentials_(env_, *http_, options.s3, place.bucket.region == "auto" ? kUsualRegion : place.bucket.region),
        bucket_(place.bucket) {}

  Status put(const std::string& key, ByteView bytes, Put how) override {
    S3Call call{.method = "PUT", .key = prefix_ + key, .body = bytes};
    if (how == Put::kIfAbsent) call.headers.emplace_back(kIfAbsentHeader);
    const HttpPool::Answer answer = TRY(send("write", key, call));
    if (answer.header("etag").empty()) return not_s3("write", key, "has no ETag");
    return {};
  }

  Result<Bytes> get(const std::string& key) override {
    return TRY(send("read", key, {.key = prefix_ + key, .answer_bytes_max = kObjectBytesMax})).body;
  }

  Result<Bytes> get_range(const std::string& key, Range range) override {
    if (range.offset_bytes >= kObjectBytesMax) range = {.offset_bytes = kObjectBytesMax, .size_bytes = 1};
    const uint64_t size_bytes = std::clamp<uint64_t>(range.size_bytes, 1, kObjectBytesMax);
    const std::string first = std::to_string(range.offset_bytes) + "-";
    const S3Call call{.key = prefix_ + key,
                      .headers = {"Range: bytes=" + first + std::to_string(range.offset_bytes + size_bytes - 1)},
                      .answer_bytes_max = size_bytes};
    HttpPool::Answer answer = TRY(send("read", key, call));
    if (answer.status == 416 || answer.body.empty()) return Bytes();
    const std::string got = answer.header("content-range");
    const bool is_whole = answer.status == 200 && got.empty();
    if (!is_whole && !got.starts_with("bytes " + first)) return not_s3("read", key, "has another range");
    Bytes bytes = std::move(answer.body);
    const uint64_t skipped_bytes = is_whole ? std::min<uint64_t>(range.offset_bytes, bytes.size()) : 0;
    bytes.erase(bytes.begin(), bytes.begin() + static_cast<ptrdiff_t>(skipped_bytes));
    bytes.resize(std::min<uint64_t>(bytes.size(), size_bytes));
    return bytes;
  }

  Result<ListPage> list(const ListRequest& request) override {
    const size_t count_max = std::clamp<size_t>(request.count_max, 1, kListedMax);
    // A full page costs the same. Some servers cut a page before they sort it, and would leave the first keys out.
    S3Call call{.query = {{"list-type", "2"}, {"max-keys", std::to_string(kListedMax)}},
                .answer_bytes_max = kListingBytesMax};
    if (!(prefix_ + request.prefix).empty()) call.query["prefix"] = prefix_ + request.prefix;
    if (!request.after.empty()) call.query["start-after"] = prefix_ + request.after;
    for (int pages = 0; pages < kEmptyPagesMax; ++pages) {
      const HttpPool::Answer answer = TRY(send("list", request.prefix, call));
      ListPage page = TRY(read_page(answer.text(), request));
      if (page.objects.size() > count_max) {
        page.objects.resize(count_max);
        page.has_more = true;
      }
      if (!page.objects.empty() || !page.has_more) return page;
      const std::string token = xml_text(answer.text(), "NextContinuationToken");
      if (token.empty() || token == call.query["continuation-token"]) break;
      call.query["continuation-token"] = token;
    }
    return not_s3("list", request.prefix, "does not come to an end");
  }

  Status remove(const std::string& key) override {
    const Result<HttpPool::Answer> answer = send("delete", key, {.method = "DELETE", .key = prefix_ + key});
    return answer.ok() || answer.error().code() == ErrorCode::kNotFound ? Status() : answer.error();
  }

  Result<Versioned> get_versioned(const std::string& key) override {
    HttpPool::Answer answer = TRY(send("read", key, {.key = prefix_ + key, .answer_bytes_max = kListingBytesMax}));
    std::string version = answer.header("etag");
    if (version.starts_with("W/")) version.erase(0, 2);
    if (has_bare_etags_) std::erase(version, '"');
    if (version.empty()) return not_s3("read", key, "has no ETag");
    const int64_t age_ms = object_age_ms(answer);
    return Versioned{std::move(answer.body), version, age_ms};
  }

  Status replace(const std::string& key, ByteView bytes, const std::string& version) override {
    TRY(send("write", key,
             {.method = "PUT", .key = prefix_ + key, .headers = {kIfMatchHeader + version}, .body = bytes}));
    return {};
  }

  void cancel() override { http_->cancel(); }
  const std::string& url() const override { return url_; }

 private:
  Error not_s3(const char* verb, const std::string& key, const std::string& fault) const {
    return Error(ErrorCode::kInvalid, verb + (" " + url_) + "/" + key + ": the answer " + fault +
                                          ", so the server does not behave as S3 does; check backup.endpoint");
  }

  Result<ListPage> read_page(std::string_view xml, const ListRequest& request) const {
    if (xml_elements(xml, "ListBucketResult").empty()) return not_s3("list", request.prefix, "is no listing");
    ListPage page{.objects = {}, .has_more = xml_text(xml, "IsTruncated") == "true"};
    for (const std::string_view item : xml_elements(xml, "Contents")) {
      const std::string key = xml_text(item, "Key"), size = xml_text(item, "Size");
      Listed object{.key = key.substr(std::min(prefix_.size(), key.size())), .version = xml_text(item, "ETag")};
      if (!key.starts_with(prefix_ + request.prefix) || !read_number(size, 10, object.size_bytes)) {
        return not_s3("list", request.prefix, "has a key of another prefix, or one without a size");
      }
      // Consoles make an empty object with a final slash for each folder.
      if (object.key > request.after && !key.ends_with('/')) page.objects.push_back(std::move(object));
    }
    const auto by_key = [](const Listed& a, const Listed& b) { return a.key < b.key; };
    if (page.has_more && !std::is_sorted(page.objects.begin(), page.objects.end(), by_key)) {
      return not_s3("list", request.prefix, "is not in the order of the keys");
    }
    std::sort(page.objects.begin(), page.objects.end(), by_key);
    return page;
  }

  Result<HttpPool::Answer> send(const char* verb, const std::string& key, const S3Call& call) {
    Result<HttpPool::Answer> answer = send_until_taken(call);
    if (answer.ok()) return answer;
    return answer.error().with_context(verb + (" " + url_) + "/" + key);
  }

  // An answer is a success, or says that a range begins behind the object's end.
  Result<HttpPool::Answer> send_until_taken(const S3Call& call) {
    AwsCredentials credentials = TRY(credentials_.current());
    for (int sendings = 1;; ++sendings) {
      const S3Bucket bucket = current_bucket();
      const int64_t wall_ms = env_.clock.wall_ms();
      HttpPool::Request request = signed_s3_request(bucket, call, credentials, wall_ms);
      request.limits = limits_;
      choose_proxy(env_, request);
      HttpPool::Answer answer = TRY(http_->send(request));
      const bool is_range = call.method == "GET" && !call.headers.empty();
      if (answer.status / 100 == 2 || (is_range && answer.status == 416)) return answer;
      const S3Exchange exchange{bucket, call, credentials, answer, wall_ms};
      const Error refusal = s3_refusal(exchange);
      if (sendings == kSendingsMax) return refusal;
      if (const std::string region = s3_other_region(exchange); is_region_guessed_ && !region.empty()) {
        MutexLock lock(mutex_);
        bucket_.region = region;
        continue;
      }
      if (!s3_wants_new_credentials(answer)) return refusal;
      credentials_.distrust(credentials);
      AwsCredentials newer = TRY(credentials_.current());
      if (newer == credentials) return refusal;
      credentials = std::move(newer);
    }
  }

  S3Bucket current_bucket() {
    MutexLock lock(mutex_);
    return bucket_;
  }

  const BackupEnvironment env_;
  const std::string url_;
  const std::string prefix_;
  const bool is_region_guessed_;
  const bool has_bare_etags_;
  const HttpPool::Limits limits_;
  const std::unique_ptr<HttpPool> http_;
  AwsCredentialCache credentials_;
  Mutex mutex_;  // a leaf
  S3Bucket bucket_ GUARDED_BY(mutex_);
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> s3_store(const BackupEnvironment& environment, const BackupOptions& options,
                                              const HttpPool::Limits& limits) {
  const S3Place place = TRY(find_place(environment, options));
  Result<std::unique_ptr<HttpPool>> http = curl_http_pool(place.authorities_path);
  if (!http.ok()) return http.error().with_context(options.url);
  return std::unique_ptr<ObjectStore>(
      std::make_unique<S3Store>(environment, options, place, std::move(http).value(), limits));
}

}  // namespace litefs
