// HTTP and HTTPS requests that block their caller, by libcurl. Connections are kept, and serve any thread.
//
// Each request has time limits, and each answer a largest size. The pool follows no redirection, reads no variable, and
// raises no signal. If a kept connection turns out to be closed, the request is sent again on a new one, so a server
// may get it twice.
//
// A pool can also hedge: if no byte of a request moves for a second, or for longer with a server that is usually slow,
// it sends a copy on a new connection, and later further ones. The request itself goes on, and the first answer counts.
// A server may then act on each of them, in any order, and also after send() has returned.
//
// Thread rule: any thread that may block, many at once. No request is under way when the pool is destroyed.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace litefs {

class HttpPool {
 public:
  struct Limits {
    int64_t connect_ms = 10'000;  // with the name's look-up and the handshake
    int64_t stall_s = 20;         // for so long less than a kilobyte a second may move
  };
  struct Request {
    std::string method = "GET";
    std::string url{};
    std::vector<std::string> headers{};  // "Name: value"
    ByteView body{};                     // of PUT, POST and PATCH. It is not copied, and goes out with its length
    size_t answer_bytes_max = size_t{1} << 20;
    Limits limits{};
    std::string proxy{};     // a URL; empty: none
    std::string no_proxy{};  // hosts that are reached directly all the same, as in the variable of that name
  };
  struct Answer {
    long status = 0;
    std::map<std::string, std::string> headers{};  // by their names in lower case
    Bytes body{};

    std::string header(const std::string& name) const { return headers.contains(name) ? headers.at(name) : ""; }
    std::string_view text() const { return {reinterpret_cast<const char*>(body.data()), body.size()}; }
  };

  enum class Hedging { kOff, kOn };

  virtual ~HttpPool() = default;

  // Any status is an answer. kTimedOut, kUnavailable: there is none, and the server may have acted or not. kInvalid: a
  // certificate, a proxy's URL or the answer's size is wrong.
  virtual Result<Answer> send(const Request& request) = 0;
  // Ends the requests under way, and all later ones, with kCancelled.
  virtual void cancel() = 0;
};

// `authorities_path` is a PEM file; empty: the system's. kUnsupported: the machine or this build has no libcurl.
Result<std::unique_ptr<HttpPool>> curl_http_pool(const std::string& authorities_path,
                                                 HttpPool::Hedging hedging = HttpPool::Hedging::kOff);

}  // namespace litefs
