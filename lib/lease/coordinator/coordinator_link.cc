#include "lease/coordinator/coordinator_link.h"

#include <algorithm>
#include <filesystem>

#include "lease/coordinator/coordinator.h"

namespace litefs {
namespace {

// Leaves out slashes that are doubled or at an end.
std::string tidy_key(const std::string& path) {
  std::string key;
  for (const char c : path) {
    if (c != '/' || (!key.empty() && key.back() != '/')) key += c;
  }
  if (key.ends_with('/')) key.pop_back();
  return key;
}

// Finds at the start what would fail each request. Whether the key is the certificate's shows at the first one.
Status check_tls_files(FileSystem& files, const HttpTlsFiles& tls) {
  constexpr size_t kPemBytesMax = 4u << 20;
  const auto check = [&](const std::string& path, const std::string& what, const std::string& label) -> Status {
    if (path.empty()) return {};
    const Result<Bytes> bytes = files.read_all(path, kPemBytesMax);
    if (!bytes) return bytes.error().with_context(what);
    const std::string text(bytes.value().begin(), bytes.value().end());
    const auto has = [&](const std::string& words) { return text.find(words) != std::string::npos; };
    if (!has(label + "-----"))
      return Error(ErrorCode::kInvalid, what + " " + path + " has no " + label + " in PEM format");
    if (path != tls.key || !(has("ENCRYPTED PRIVATE KEY") || has("4,ENCRYPTED"))) return {};
    return Error(ErrorCode::kInvalid, "the key in " + path + " is encrypted; store it without a password");
  };
  TRY(check(tls.authorities, "the authority's file", "CERTIFICATE"));
  TRY(check(tls.certificate, "the client certificate's file", "CERTIFICATE"));
  return check(tls.key, "the client key's file", "PRIVATE KEY");
}

}  // namespace

Result<CoordinatorLink> CoordinatorLink::open(const LeaseEnvironment& environment, const std::string& name,
                                              const CoordinatorOptions& options) {
  const auto needs = [&](const char* what) {
    return Error(ErrorCode::kInvalid, "the " + name + " lease needs " + what);
  };
  if (options.urls.empty()) return needs("a URL");
  if (tidy_key(options.key).empty()) return needs("a key");
  if (options.ttl_ms < kCoordinatorTtlMinMs || options.ttl_ms > kCoordinatorTtlMaxMs) {
    return needs("a TTL between 100ms and 24h");
  }
  CoordinatorLink link;
  for (const std::string& text : options.urls) {
    const Result<HttpUrl> url = parse_server_url(text);
    if (!url) return url.error().with_context("the " + name + " lease");
    if (link.servers_.empty()) link.prefix_ = tidy_key(url.value().path);
    if (link.prefix_ != tidy_key(url.value().path)) return needs("the same path in all URLs");
    link.servers_.push_back(url.value());
  }
  link.name_ = name;
  link.key_ = tidy_key(link.prefix_ + "/" + options.key);
  // A renewal has two thirds of the TTL: enough for two servers that hang, and a third that answers.
  link.call_limit_ms_ = std::min(options.ttl_ms / 4, kCallMaxMs);
  const HttpTlsFiles tls{.authorities = options.ca_file, .certificate = options.cert_file, .key = options.key_file};
  if (const Status usable = check_tls_files(environment.files, tls); !usable.ok()) {
    return usable.error().with_context("the " + name + " lease");
  }
  link.certificate_ = tls.certificate;
  link.client_ = TRY(curl_http_client(environment.loop, tls));
  return link;
}

Status CoordinatorLink::resolve_dot_segments() {
  key_ = tidy_key(std::filesystem::path(key_).lexically_normal().string());
  if (key_ != "." && !(key_ + "/").starts_with("../")) return {};
  return Error(ErrorCode::kInvalid, "the " + name_ + " lease needs a key, and '" + key_ + "' is none");
}

void CoordinatorLink::advise_on(const std::string& words, const std::string& advice) {
  advised_words_ = words;
  advice_ = advice;
}

void CoordinatorLink::set_token(const std::string& header, const std::string& token) {
  token_header_ = header;
  token_ = token;
}

void CoordinatorLink::call(HttpRequest request, long other_status, OnAnswer done) {
  const auto on_end = [this, other_status, done](Result<HttpAnswer> answer) {
    if (!answer) return done(leave_server(explained(answer.error())));
    const long status = answer.value().status;
    if (status != 200 && status != other_status && other_status != kAnyStatus) return done(reject(answer.value()));
    done(std::move(answer));
  };
  request.limit_ms = call_limit_ms_;
  call_ = send(std::move(request), {.on_end = on_end});
}

void CoordinatorLink::watch(HttpRequest request, HttpEvents events) {
  request.limit_ms = kWatchMaxMs;
  watch_.reset();
  watch_ = send(std::move(request), std::move(events));
}

HttpCall CoordinatorLink::send(HttpRequest request, HttpEvents events) {
  request.url = server().origin + request.url;
  request.headers.push_back("Content-Type: application/json");
  if (!token_.empty()) request.headers.push_back(token_header_ + ": " + token_);
  return client_->send(std::move(request), std::move(events));
}

Error CoordinatorLink::reject(const HttpAnswer& answer) {
  std::string said = "it answers " + std::to_string(answer.status) + " " + quote(answer.body);
  if (!advice_.empty() && said.find(advised_words_) != std::string::npos) said += "; " + advice_;
  return leave_server(Error(ErrorCode::kUnavailable, said));
}

std::string CoordinatorLink::quote(std::string text) const {
  for (const std::string& secret : {token_, server().password}) {
    if (secret.empty()) continue;
    for (size_t at = 0; (at = text.find(secret, at)) < kQuoteBytesMax; ++at) text.replace(at, secret.size(), 1, '*');
  }
  text.resize(std::min(text.size(), kQuoteBytesMax));
  std::erase_if(text, [](char c) { return c < ' ' || c > '~'; });
  return text;
}

// The words are OpenSSL's and libcurl's. An alert comes from the server.
Error CoordinatorLink::explained(const Error& error) const {
  const auto has = [&](const char* words) { return error.message().find(words) != std::string::npos; };
  std::string advice;
  if (has("alert") && (has("certificate") || has("unknown ca"))) {
    advice = certificate_.empty() ? "the server wants a client certificate: set cert-file and key-file"
                                  : "the server refuses the client certificate " + certificate_;
  } else if (has("local issuer") || has("self-signed")) {
    advice = "ca-file must name the authority of the server's certificate";
  }
  return advice.empty() ? error : Error(error.code(), error.message() + "; " + advice);
}

Error CoordinatorLink::leave_server(const Error& why) {
  Error error = why.with_context(name_ + " at " + server().origin);
  current_ = (current_ + 1) % servers_.size();
  token_header_.clear();
  token_.clear();
  return error;
}

}  // namespace litefs
