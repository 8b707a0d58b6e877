#include "backup/store/s3_request.h"

#include <algorithm>

#include "backup/store/bucket_store.h"
#include "base/text.h"
#include "base/time_text.h"
#include "tls/content_md5.h"
#include "tls/crypto.h"

namespace litefs {
namespace {

struct S3Address {
  std::string scheme;  // with "://"
  std::string host;    // with its port, unless that is the scheme's own
  std::string path;
  std::string query;
};

S3Address address_of(const S3Bucket& bucket, const S3Call& call) {
  const std::string endpoint =
      bucket.endpoint.empty() ? "https://s3." + bucket.region + "." + aws_domain(bucket.region) : bucket.endpoint;
  const size_t host_begin = endpoint.find("://") + 3;
  const size_t host_end = std::min(endpoint.find('/', host_begin), endpoint.size());
  S3Address address{.scheme = endpoint.substr(0, host_begin),
                    .host = endpoint.substr(host_begin, host_end - host_begin),
                    .path = endpoint.substr(host_end),
                    .query = query_text(call.query)};
  if (address.host.ends_with(address.scheme == "https://" ? ":443" : ":80"))
    address.host.erase(address.host.rfind(':'));
  if (bucket.is_in_path) {
    address.path += "/" + bucket.name;
  } else {
    address.host = bucket.name + "." + address.host;
  }
  if (!call.key.empty() || address.path.empty()) address.path += "/" + percent_encode(call.key, '/');
  return address;
}

// "20261225T093000Z"
std::string signature_time(int64_t wall_ms) {
  std::string time = rfc3339_text(wall_ms);
  std::erase_if(time, [](char c) { return c == '-' || c == ':'; });
  return time.substr(0, time.find('.')) + "Z";
}

std::string authorization(const S3Bucket& bucket, const S3Call& call, const S3Address& address,
                          const std::map<std::string, std::string>& headers, const AwsCredentials& credentials) {
  std::string names, lines;
  for (const auto& [name, value] : headers) {
    names += (names.empty() ? "" : ";") + name;
    lines.append(name).append(":").append(value).append("\n");
  }
  const std::string canonical = call.method + "\n" + address.path + "\n" + address.query + "\n" + lines + "\n" + names +
                                "\n" + headers.at("x-amz-content-sha256");
  const std::string& time = headers.at("x-amz-date");
  const std::string day = time.substr(0, 8), scope = day + "/" + bucket.region + "/s3/aws4_request";
  const std::string text = "AWS4-HMAC-SHA256\n" + time + "\n" + scope + "\n" + hex_text(sha256(as_bytes(canonical)));
  Digest key = hmac_sha256(as_bytes("AWS4" + credentials.secret_access_key), as_bytes(day));
  for (const std::string_view part : std::initializer_list<std::string_view>{bucket.region, "s3", "aws4_request"}) {
    key = hmac_sha256(key, as_bytes(part));
  }
  return "AWS4-HMAC-SHA256 Credential=" + credentials.access_key_id + "/" + scope + ", SignedHeaders=" + names +
         ", Signature=" + hex_text(hmac_sha256(key, as_bytes(text)));
}

}  // namespace

HttpPool::Request signed_s3_request(const S3Bucket& bucket, const S3Call& call, const AwsCredentials& credentials,
                                    int64_t wall_ms) {
  const S3Address address = address_of(bucket, call);
  std::map<std::string, std::string> headers = {{"host", address.host},
                                                {"x-amz-content-sha256", hex_text(sha256(call.body))},
                                                {"x-amz-date", signature_time(wall_ms)},
                                                {"x-amz-security-token", credentials.session_token}};
  if (call.method == "PUT") {
    headers["content-md5"] = content_md5(call.body);
    headers["content-type"] = "application/octet-stream";
    headers["x-amz-server-side-encryption"] = bucket.sse;
    headers["x-amz-server-side-encryption-aws-kms-key-id"] = bucket.sse_kms_key_id;
  }
  // Else Tigris may answer from the state that the nearest region has.
  if (bucket.is_at_tigris) headers["x-tigris-consistent"] = "true";
  std::erase_if(headers, [](const auto& header) { return header.second.empty(); });
  HttpPool::Request request{
      .method = call.method,
      .url = address.scheme + address.host + address.path + (address.query.empty() ? "" : "?") + address.query,
      .headers = call.headers,
      .body = call.body,
      .answer_bytes_max = std::max(call.answer_bytes_max, BucketProtocol::kRefusalBytesMax)};
  for (const auto& [name, value] : headers) request.headers.push_back((name + ": ").append(value));
  request.headers.push_back("authorization: " + authorization(bucket, call, address, headers, credentials));
  return request;
}

}  // namespace litefs
