// What a refusal of S3 means, in the codes of object_store.h. Thread rule: pure functions.
#pragma once

#include "backup/store/s3_request.h"

namespace litefs {

inline constexpr const char* kIfAbsentHeader = "If-None-Match: *";
inline constexpr const char* kIfMatchHeader = "If-Match: ";

struct S3Exchange {
  const S3Bucket& bucket;
  const S3Call& call;
  const AwsCredentials& credentials;
  const HttpPool::Answer& answer;
  int64_t wall_ms;
};

// The message says why, and what to change. The caller adds what was attempted.
Error s3_refusal(const S3Exchange& exchange);
// The bucket's region, if the answer says that it is another one. Otherwise empty.
std::string s3_other_region(const S3Exchange& exchange);
// Whether newer credentials from the same source may be taken.
bool s3_wants_new_credentials(const HttpPool::Answer& answer);

}  // namespace litefs
