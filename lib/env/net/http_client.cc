#include "env/net/http_client.h"

#include <sys/socket.h>

#include <algorithm>
#include <cstdlib>
#include <map>

#include "base/text.h"
#include "env/net/curl_request.h"
#include "env/net/name_resolver.h"
#include "env/quiet_signals.h"
#include "env/worker_pool.h"

namespace litefs {
namespace {

std::string url_part(CURLU* url, CURLUPart part, unsigned flags) {
  char* text = nullptr;
  std::string value = curl().url_get(url, part, &text, flags) == CURLUE_OK ? text : "";
  curl().free(text);
  return value;
}

// A request's server, where its name is for NameResolver to look up.
struct NamedServer {
  std::string host;
  std::string port;

  // Nothing where libcurl needs no name server, or has to encode the name first (IDNA).
  static std::optional<NamedServer> of(const std::string& text) {
    const std::unique_ptr<CURLU, void (*)(CURLU*)> url(curl().url(), curl().url_cleanup);
    if (curl().url_set(url.get(), CURLUPART_URL, text.c_str(), 0) != CURLUE_OK) return std::nullopt;
    const std::string host = url_part(url.get(), CURLUPART_HOST, 0);
    const bool is_number = host.starts_with('[') || host.find_first_not_of("0123456789.") == host.npos;
    const bool is_ascii = std::all_of(host.begin(), host.end(), [](unsigned char c) { return c < 128; });
    if (is_number || !is_ascii || ("." + host).ends_with(".localhost")) return std::nullopt;
    return NamedServer{host, url_part(url.get(), CURLUPART_PORT, CURLU_DEFAULT_PORT)};
  }

  // For CURLOPT_RESOLVE.
  std::string entry(const NameRecord& record) const {
    std::string list;
    for (const sockaddr_storage& address : record.addresses) {
      const std::string number = numeric_host(address);
      list += (list.empty() ? "" : ",") + (address.ss_family == AF_INET6 ? "[" + number + "]" : number);
    }
    return host + ":" + port + ":" + list;
  }
};

// What an HttpCall owns.
struct CurlCall {
  HttpEvents events;
  // While the request waits for its server's first address:
  NameResolver::Wait look_up{};
  std::unique_ptr<Timer> limit{};
};

// One request. Thread rule: made on the loop's thread, then the client's thread alone.
class CurlTransfer {
 public:
  // `addresses` is an entry for CURLOPT_RESOLVE, or empty.
  CurlTransfer(EventLoop& loop, HttpRequest request, const HttpCall& call, const std::string& addresses)
      : loop_(loop),
        request_(std::move(request)),
        call_(call),
        curl_(call->on_part ? std::function<void()>([this] { announce_part(); }) : nullptr),
        addresses_(addresses.empty() ? nullptr : curl().slist_append(nullptr, addresses.c_str()),
                   curl().slist_free_all) {}
  ~CurlTransfer() {
    if (easy_) curl().multi_remove_handle(multi_, easy_);
  }
  CurlTransfer(const CurlTransfer&) = delete;
  CurlTransfer& operator=(const CurlTransfer&) = delete;

  bool is_given_up() const { return call_.expired(); }

  // Answers libcurl's handle; null for want of memory.
  CURL* begin(CURLM* multi, const std::string& authorities_path, const HttpTlsFiles& tls) {
    multi_ = multi;
    const ByteView body = as_bytes(request_.body);
    easy_ = curl_.prepare({request_.method, request_.url, request_.headers, body, HttpClient::kAnswerBytesMax},
                          authorities_path);
    if (!easy_) return nullptr;
    curl().easy_setopt(easy_, CURLOPT_RESOLVE, addresses_.get());
    curl().easy_setopt(easy_, CURLOPT_TIMEOUT_MS, static_cast<long>(request_.limit_ms));
    use_tls_files(tls);
    return curl().multi_add_handle(multi_, easy_) == CURLM_OK ? easy_ : nullptr;
  }

  void end(CURLcode code) {
    loop_.post([weak = call_, answer = answer_for(code)]() mutable {
      if (const HttpCall call = weak.lock()) call->on_end(std::move(answer));
    });
  }

 private:
  void use_tls_files(const HttpTlsFiles& tls) {
    if (!tls.authorities.empty()) {
      curl().easy_setopt(easy_, CURLOPT_CAINFO, tls.authorities.c_str());
      curl().easy_setopt(easy_, CURLOPT_CAPATH, static_cast<const char*>(nullptr));
      curl().easy_setopt(easy_, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    }
    if (!tls.certificate.empty()) {
      curl().easy_setopt(easy_, CURLOPT_SSLCERT, tls.certificate.c_str());
      curl().easy_setopt(easy_, CURLOPT_SSLKEY, tls.key.c_str());
      // Else OpenSSL would ask on the terminal for the password of an encrypted key.
      curl().easy_setopt(easy_, CURLOPT_KEYPASSWD, "");
    }
    // A resumed session would go on with the files of before.
    if (!(tls.authorities + tls.certificate).empty()) curl().easy_setopt(easy_, CURLOPT_SSL_SESSIONID_CACHE, 0L);
  }

  // With TLS only the details tell an unknown authority from an expired certificate, or name a file.
  Error failure_for(CURLcode code) const {
    const bool has_details = request_.url.starts_with("https:") && !curl_.details().empty();
    return Error(ErrorCode::kUnavailable,
                 curl().easy_strerror(code) + (has_details ? " (" + curl_.details() + ")" : ""));
  }

  void announce_part() {
    loop_.post([weak = call_] {
      if (const HttpCall call = weak.lock()) call->on_part();
    });
  }

  Result<HttpAnswer> answer_for(CURLcode code) {
    if (code == CURLE_OPERATION_TIMEDOUT) {
      return Error(ErrorCode::kTimedOut, "no answer within " + std::to_string(request_.limit_ms) + " ms");
    }
    if (code == CURLE_WRITE_ERROR) return Error(ErrorCode::kUnavailable, "the answer is too long");
    if (code != CURLE_OK) return failure_for(code);
    const HttpPool::Answer answer = curl_.take_answer();
    return HttpAnswer{answer.status, answer.header(lower_case(request_.wanted_header)), std::string(answer.text())};
  }

  EventLoop& loop_;
  const HttpRequest request_;
  const std::weak_ptr<const HttpEvents> call_;  // locked on the loop's thread alone
  CurlRequest curl_;
  const CurlList addresses_;
  CURLM* multi_ = nullptr;
  CURL* easy_ = nullptr;
};

class CurlClient final : public HttpClient {
 public:
  CurlClient(EventLoop& loop, CURLM* multi, HttpTlsFiles tls)
      : loop_(loop), multi_(multi), tls_(std::move(tls)), names_(loop, Log(null_log_sink())) {
    if (const char* path = secure_getenv("SSL_CERT_FILE")) authorities_path_ = path;
    QuietSignals quiet;
    thread_ = std::thread([this] { run(); });
  }
  ~CurlClient() override {
    {
      MutexLock lock(mutex_);
      stops_ = true;
      curl().multi_wakeup(multi_);
    }
    thread_.join();
  }

  HttpCall send(HttpRequest request, HttpEvents events) override {
    CHECK_GT(request.limit_ms, 0);
    const auto owner = std::make_shared<CurlCall>(CurlCall{.events = std::move(events)});
    HttpCall call(owner, &owner->events);
    const std::optional<NamedServer> server = NamedServer::of(request.url);
    if (!server) {
      enqueue(std::move(request), call, "");
    } else if (const NameRecord known = names_.known(server->host); known.addresses.empty()) {
      await_address(request, *server, owner);
    } else {
      // No trouble of the name server costs a lease: the last known addresses serve until there are others.
      if (!known.is_fresh) names_.refresh(server->host);
      enqueue(std::move(request), call, server->entry(known));
    }
    return call;
  }

 private:
  // How long a request that was given up may keep its connection.
  static constexpr int kSweepMs = 5000;

  void enqueue(HttpRequest request, const HttpCall& call, const std::string& addresses) {
    MutexLock lock(mutex_);
    queued_.push_back(std::make_unique<CurlTransfer>(loop_, std::move(request), call, addresses));
    curl().multi_wakeup(multi_);
  }

  // The wait counts against the request's limit. An answer that comes later serves the next request.
  void await_address(const HttpRequest& request, const NamedServer& server, const std::shared_ptr<CurlCall>& owner) {
    const auto stop_waiting = [weak = std::weak_ptr(owner)] {
      const std::shared_ptr<CurlCall> call = weak.lock();
      call->look_up.reset();
      call->limit.reset();
      return HttpCall(call, &call->events);
    };
    const std::string what = "the look-up of the name " + server.host;
    const Error late(ErrorCode::kTimedOut, what + " has not ended within " + std::to_string(request.limit_ms) + " ms");
    owner->limit = loop_.timer([stop_waiting, late] { stop_waiting()->on_end(late); });
    owner->limit->start(request.limit_ms);
    const int64_t end_ms = loop_.now_ms() + request.limit_ms;
    owner->look_up = names_.look_up(server.host, [=, this](const NameRecord& record) {
      const HttpCall call = stop_waiting();
      if (record.addresses.empty()) return call->on_end(Error(ErrorCode::kUnavailable, what + ": " + record.failure));
      HttpRequest rest = request;
      rest.limit_ms = std::max<int64_t>(end_ms - loop_.now_ms(), 1);
      enqueue(std::move(rest), call, server.entry(record));
    });
  }

  void run() {
    name_thread("litefs-http");
    while (begin_queued()) {
      std::erase_if(running_, [](const auto& entry) { return entry.second->is_given_up(); });
      int count = 0;
      curl().multi_perform(multi_, &count);
      while (const CURLMsg* message = curl().multi_info_read(multi_, &count)) {
        running_.extract(message->easy_handle).mapped()->end(message->data.result);
      }
      curl().multi_poll(multi_, nullptr, 0, kSweepMs, nullptr);
    }
    // On this thread: closing a TLS connection writes to it, which may raise SIGPIPE.
    running_.clear();
    curl().multi_cleanup(multi_);
  }

  // False: the client stops.
  bool begin_queued() {
    std::vector<std::unique_ptr<CurlTransfer>> queued;
    {
      MutexLock lock(mutex_);
      if (stops_) return false;
      queued.swap(queued_);
    }
    for (std::unique_ptr<CurlTransfer>& transfer : queued) {
      if (CURL* easy = transfer->begin(multi_, authorities_path_, tls_)) {
        running_[easy] = std::move(transfer);
      } else {
        transfer->end(CURLE_OUT_OF_MEMORY);
      }
    }
    return true;
  }

  EventLoop& loop_;
  CURLM* const multi_;
  const HttpTlsFiles tls_;
  NameResolver names_;
  std::string authorities_path_;
  std::map<CURL*, std::unique_ptr<CurlTransfer>> running_;  // the client's thread alone
  Mutex mutex_;
  std::vector<std::unique_ptr<CurlTransfer>> queued_ GUARDED_BY(mutex_);
  bool stops_ GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace

Result<HttpUrl> parse_server_url(const std::string& text) {
  TRY(curl().loaded());
  const std::unique_ptr<CURLU, void (*)(CURLU*)> owner(curl().url(), curl().url_cleanup);
  CURLU* url = owner.get();
  const bool is_url = curl().url_set(url, CURLUPART_URL, text.c_str(), 0) == CURLUE_OK;
  const std::string scheme = url_part(url, CURLUPART_SCHEME, 0);
  if (!is_url || (scheme != "http" && scheme != "https")) {
    return Error(ErrorCode::kInvalid, "a URL is not of the form http[s]://[user:password@]host[:port][/path]");
  }
  return HttpUrl{.origin = scheme + "://" + url_part(url, CURLUPART_HOST, 0) + ":" +
                           url_part(url, CURLUPART_PORT, CURLU_DEFAULT_PORT),
                 .path = url_part(url, CURLUPART_PATH, CURLU_URLDECODE),
                 .user = url_part(url, CURLUPART_USER, CURLU_URLDECODE),
                 .password = url_part(url, CURLUPART_PASSWORD, CURLU_URLDECODE)};
}

Result<std::unique_ptr<HttpClient>> curl_http_client(EventLoop& loop, const HttpTlsFiles& tls) {
  TRY(curl().loaded());
  CURLM* multi = curl().multi_init();
  if (!multi) return Error(ErrorCode::kUnavailable, "libcurl cannot be started");
  try {
    return std::unique_ptr<HttpClient>(std::make_unique<CurlClient>(loop, multi, tls));
  } catch (const std::system_error& error) {
    return Error(ErrorCode::kUnavailable, std::string("no thread can be started for HTTP requests: ") + error.what());
  }
}

}  // namespace litefs
