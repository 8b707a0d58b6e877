// Where a bucket is, and the signed requests for it (AWS Signature Version 4). Thread rule: plain values, any thread.
#pragma once

#include <map>
#include <string>

#include "backup/store/aws_credentials.h"

namespace litefs {

struct S3Bucket {
  std::string name{};
  std::string endpoint{};  // as parse_s3_endpoint() returns it; empty: Amazon's for the region
  std::string region{};
  bool is_in_path = false;  // else its name is the first part of the host's
  std::string sse{};        // as in S3Options
  std::string sse_kms_key_id{};
  bool is_at_tigris = false;
};

struct S3Call {
  std::string method = "GET";
  std::string key{};  // with the prefix; empty: the call is about the bucket
  std::map<std::string, std::string> query{};
  // Stores and the proxies before them may drop or rewrite these, so they are not signed.
  std::vector<std::string> headers{};
  ByteView body{};
  size_t answer_bytes_max = 0;
};

// The request refers to the call's body.
HttpPool::Request signed_s3_request(const S3Bucket& bucket, const S3Call& call, const AwsCredentials& credentials,
                                    int64_t wall_ms);

}  // namespace litefs
