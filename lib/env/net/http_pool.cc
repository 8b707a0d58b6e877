#include "env/net/http_pool.h"

#include <algorithm>
#include <atomic>
#include <cctype>
#include <set>

#include "base/mutex.h"
#include "env/net/curl_library.h"
#include "env/quiet_signals.h"

namespace litefs {
namespace {

constexpr size_t kIdleLinesMax = 16;
constexpr size_t kAnswerHeadersMax = 200;
constexpr long kLineBufferBytes = 256L << 10;
constexpr long kStallBytesPerSecond = 1024;
constexpr int kLinePollMs = 1000;

// While libcurl works, the threads that it starts for look-ups take no signals, and a SIGPIPE that it causes is
// dropped.
class CurlSignalShield {
 public:
  CurlSignalShield() = default;
  ~CurlSignalShield() {
    sigset_t broken_pipe;
    sigemptyset(&broken_pipe);
    sigaddset(&broken_pipe, SIGPIPE);
    const timespec at_once = {};
    sigtimedwait(&broken_pipe, nullptr, &at_once);
  }
  CurlSignalShield(const CurlSignalShield&) = delete;
  CurlSignalShield& operator=(const CurlSignalShield&) = delete;

 private:
  QuietSignals quiet_;
};

// libcurl's handles for one request at a time, with the connections that they keep.
// Thread rule: one thread at a time, but any for wake().
class CurlLine {
 public:
  CurlLine() = default;
  ~CurlLine() {
    const CurlSignalShield shield;
    curl().easy_cleanup(easy_);
    curl().multi_cleanup(multi_);
  }
  CurlLine(const CurlLine&) = delete;
  CurlLine& operator=(const CurlLine&) = delete;

  void wake() { curl().multi_wakeup(multi_); }

  Result<HttpPool::Answer> send(const HttpPool::Request& request, const std::string& authorities_path,
                                const std::atomic<bool>& is_cancelled) {
    if (!easy_ || !multi_) return Error(ErrorCode::kUnavailable, "libcurl cannot be started");
    // An empty header keeps libcurl from sending its own.
    std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(curl().slist_append(nullptr, "Expect:"),
                                                               curl().slist_free_all);
    bool has_headers = headers != nullptr;
    for (const std::string& header : request.headers) {
      has_headers = has_headers && curl().slist_append(headers.get(), header.c_str());
    }
    if (!has_headers) return Error(ErrorCode::kUnavailable, "libcurl has no memory");
    answer_ = {};
    answer_bytes_max_ = request.answer_bytes_max;
    details_[0] = '\0';
    curl().easy_reset(easy_);
    set_connection(request, authorities_path);
    set_message(request, headers.get());
    const CURLcode code = perform(is_cancelled);
    HttpPool::Answer answer = std::move(answer_);
    if (code != CURLE_OK) return failure_for(code);
    curl().easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &answer.status);
    return answer;
  }

 private:
  void set_connection(const HttpPool::Request& request, const std::string& authorities_path) {
    curl().easy_setopt(easy_, CURLOPT_PROTOCOLS_STR, "http,https");
    // With HTTP/2 a dead connection would outlive the request that has timed out on it.
    curl().easy_setopt(easy_, CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
    curl().easy_setopt(easy_, CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(request.limits.connect_ms));
    curl().easy_setopt(easy_, CURLOPT_LOW_SPEED_TIME, static_cast<long>(request.limits.stall_s));
    curl().easy_setopt(easy_, CURLOPT_LOW_SPEED_LIMIT, kStallBytesPerSecond);
    curl().easy_setopt(easy_, CURLOPT_BUFFERSIZE, kLineBufferBytes);
    curl().easy_setopt(easy_, CURLOPT_UPLOAD_BUFFERSIZE, kLineBufferBytes);
    curl().easy_setopt(easy_, CURLOPT_NOSIGNAL, 1L);
    // Else the end of a request would wait for a resolver that hangs.
    curl().easy_setopt(easy_, CURLOPT_QUICK_EXIT, 1L);
    curl().easy_setopt(easy_, CURLOPT_PROXY, request.proxy.c_str());
    curl().easy_setopt(easy_, CURLOPT_NOPROXY, request.no_proxy.c_str());
    if (!authorities_path.empty()) curl().easy_setopt(easy_, CURLOPT_CAINFO, authorities_path.c_str());
    curl().easy_setopt(easy_, CURLOPT_OPENSOCKETFUNCTION, open_curl_socket);
    curl().easy_setopt(easy_, CURLOPT_CLOSESOCKETFUNCTION, close_curl_socket);
    curl().easy_setopt(easy_, CURLOPT_ERRORBUFFER, details_);
  }

  void set_message(const HttpPool::Request& request, curl_slist* headers) {
    curl().easy_setopt(easy_, CURLOPT_URL, request.url.c_str());
    curl().easy_setopt(easy_, CURLOPT_PATH_AS_IS, 1L);
    curl().easy_setopt(easy_, CURLOPT_CUSTOMREQUEST, request.method.c_str());
    curl().easy_setopt(easy_, CURLOPT_USERAGENT, "liblitefs");
    curl().easy_setopt(easy_, CURLOPT_HTTPHEADER, headers);
    if (request.method == "PUT" || request.method == "POST" || request.method == "PATCH") {
      // With a null pointer libcurl would read the standard input.
      const void* body = request.body.empty() ? static_cast<const void*>("") : request.body.data();
      curl().easy_setopt(easy_, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      curl().easy_setopt(easy_, CURLOPT_POSTFIELDS, body);
    }
    curl().easy_setopt(easy_, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl().easy_setopt(easy_, CURLOPT_HEADERFUNCTION, receive_header);
    curl().easy_setopt(easy_, CURLOPT_HEADERDATA, this);
    curl().easy_setopt(easy_, CURLOPT_WRITEFUNCTION, receive_body);
    curl().easy_setopt(easy_, CURLOPT_WRITEDATA, this);
  }

  CURLcode perform(const std::atomic<bool>& is_cancelled) {
    if (curl().multi_add_handle(multi_, easy_) != CURLM_OK) return CURLE_OUT_OF_MEMORY;
    std::optional<CURLcode> code;
    while (!(code = is_cancelled ? CURLE_ABORTED_BY_CALLBACK : advance())) {
      curl().multi_poll(multi_, nullptr, 0, kLinePollMs, nullptr);
    }
    const CurlSignalShield shield;
    curl().multi_remove_handle(multi_, easy_);
    return *code;
  }

  // Nothing: the request is still under way.
  std::optional<CURLcode> advance() {
    const CurlSignalShield shield;
    int count = 0;
    if (curl().multi_perform(multi_, &count) != CURLM_OK) return CURLE_OUT_OF_MEMORY;
    const CURLMsg* message = curl().multi_info_read(multi_, &count);
    return message ? std::optional(message->data.result) : std::nullopt;
  }

  Error failure_for(CURLcode code) const {
    const std::string reason = details_[0] != '\0' ? details_ : curl().easy_strerror(code);
    switch (code) {
      case CURLE_ABORTED_BY_CALLBACK: return Error(ErrorCode::kCancelled, "the request is cancelled");
      case CURLE_OPERATION_TIMEDOUT: return Error(ErrorCode::kTimedOut, "no answer in time (" + reason + ")");
      case CURLE_WRITE_ERROR: return Error(ErrorCode::kInvalid, "the answer is longer than it may be");
      // The details would repeat the proxy's URL, which may have a password.
      case CURLE_COULDNT_RESOLVE_PROXY:
        return Error(ErrorCode::kUnavailable, "the proxy's URL is wrong, or its name cannot be looked up");
      case CURLE_PEER_FAILED_VERIFICATION:
      case CURLE_SSL_CACERT_BADFILE:
      case CURLE_URL_MALFORMAT: return Error(ErrorCode::kInvalid, reason);
      default:
        return Error(ErrorCode::kUnavailable, reason.find('@') == reason.npos ? reason : curl().easy_strerror(code));
    }
  }

  static size_t receive_header(char* data, size_t, size_t bytes, void* context) {
    std::map<std::string, std::string>& headers = static_cast<CurlLine*>(context)->answer_.headers;
    const std::string_view line(data, bytes);
    const size_t colon = line.find(':');
    if (colon == line.npos) return bytes;
    if (headers.size() == kAnswerHeadersMax) return 0;
    std::string name(line.substr(0, colon));
    for (char& c : name) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    const size_t begin = line.find_first_not_of(" \t\r\n", colon + 1);
    headers[name] = begin == line.npos ? "" : line.substr(begin, line.find_last_not_of(" \t\r\n") + 1 - begin);
    return bytes;
  }

  static size_t receive_body(char* data, size_t, size_t bytes, void* context) {
    CurlLine& line = *static_cast<CurlLine*>(context);
    Bytes& body = line.answer_.body;
    if (bytes > line.answer_bytes_max_ - body.size()) return 0;
    try {
      curl_off_t announced = 0;
      if (body.empty()) curl().easy_getinfo(line.easy_, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &announced);
      if (announced > 0 && static_cast<uint64_t>(announced) > line.answer_bytes_max_) return 0;
      if (announced > 0) body.reserve(static_cast<size_t>(announced));
      const auto* first = reinterpret_cast<const uint8_t*>(data);
      body.insert(body.end(), first, first + bytes);
    } catch (const std::bad_alloc&) {
      return 0;
    }
    return bytes;
  }

  CURLM* const multi_ = curl().multi_init();
  CURL* const easy_ = curl().easy_init();
  HttpPool::Answer answer_;
  size_t answer_bytes_max_ = 0;
  char details_[CURL_ERROR_SIZE] = {};
};

class CurlPool final : public HttpPool {
 public:
  explicit CurlPool(std::string authorities_path) : authorities_path_(std::move(authorities_path)) {}

  Result<Answer> send(const Request& request) override {
    std::unique_ptr<CurlLine> line = take_line();
    Result<Answer> answer = line->send(request, authorities_path_, is_cancelled_);
    MutexLock lock(mutex_);
    busy_.erase(line.get());
    if (idle_.size() < kIdleLinesMax) idle_.push_back(std::move(line));
    return answer;
  }

  void cancel() override {
    is_cancelled_ = true;
    MutexLock lock(mutex_);
    for (CurlLine* line : busy_) line->wake();
  }

 private:
  // The one that was used last, as its connection is the most likely to be open.
  std::unique_ptr<CurlLine> take_line() {
    MutexLock lock(mutex_);
    if (idle_.empty()) idle_.push_back(std::make_unique<CurlLine>());
    std::unique_ptr<CurlLine> line = std::move(idle_.back());
    idle_.pop_back();
    busy_.insert(line.get());
    return line;
  }

  const std::string authorities_path_;
  std::atomic<bool> is_cancelled_{false};
  Mutex mutex_;  // a leaf
  std::vector<std::unique_ptr<CurlLine>> idle_ GUARDED_BY(mutex_);
  std::set<CurlLine*> busy_ GUARDED_BY(mutex_);
};

}  // namespace

Result<std::unique_ptr<HttpPool>> curl_http_pool(const std::string& authorities_path) {
  TRY(curl().loaded());
  return std::unique_ptr<HttpPool>(std::make_unique<CurlPool>(authorities_path));
}

}  // namespace litefs
