// Takes the place of http_pool.cc in a build without libcurl.
#include "env/net/http_pool.h"

namespace litefs {

Result<std::unique_ptr<HttpPool>> curl_http_pool(const std::string&, HttpPool::Hedging) {
  return Error(ErrorCode::kUnsupported, "this program was built without the headers of libcurl 7.87 or later");
}

}  // namespace litefs
