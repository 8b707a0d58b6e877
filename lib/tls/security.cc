#include "tls/security.h"

#include "env/process.h"
#include "tls/authority.h"
#include "tls/failure_limit.h"

namespace litefs {

std::string security_risk(const SecurityOptions& options, const HostPort& listen) {
  const std::string& host = listen.host;
  const bool is_loopback = host == "localhost" || host == "::1" || (host.starts_with("127.") && is_ip_address(host));
  if (options.is_insecure || is_loopback || (options.is_on() && !options.accepts_plain)) return "";
  const std::string open = "anyone who reaches " + listen.text();
  if (options.is_on()) {
    return open +
           " can read and replace the databases until security.accept-plain is removed; do that once all nodes have "
           "TLS";
  }
  return "the node does not start without a secret, as " + open +
         " could read and replace the databases. Give all nodes the same LITEFS_SECRET ('litefs secret new' makes "
         "one), or listen on 127.0.0.1. On a private network, set LITEFS_INSECURE=1 or security.insecure: true";
}

Result<std::unique_ptr<Security>> Security::create(FileSystem& files, Clock& clock, const Log& log,
                                                   const SecurityOptions& options, const NodePlace& place) {
  if (const std::string risk = security_risk(options, place.listen); !risk.empty() && !options.is_on())
    return Error(ErrorCode::kInvalid, risk);
  std::unique_ptr<Security> security(new Security(files, clock, log, place));
  TRY(security->reload(options));
  return security;
}

Credentials::Ptr Security::credentials() const {
  MutexLock lock(mutex_);
  return loaded_.credentials;
}

Security::Loaded Security::loaded() const {
  MutexLock lock(mutex_);
  return loaded_;
}

std::string Security::trouble_of(const Credentials::Ptr& credentials) const {
  return credentials ? credentials->trouble(place_.advertised_host, clock_.wall_ms()) : "";
}

Status Security::reload(const SecurityOptions& options) {
  MutexLock lock(loading_);
  if (credentials() && !options.is_on() && !options.is_insecure) {
    return Error(ErrorCode::kInvalid,
                 "it has neither a secret nor certificates, and would open the node to anyone; if that is meant, set "
                 "security.insecure: true");
  }
  return take(options, TRY(SecurityFiles::read(files_, options)));
}

Status Security::take(const SecurityOptions& options, const SecurityFiles& files) {
  last_seen_ = last_tried_ = files;
  Credentials::Ptr next;
  if (options.is_on()) {
    std::vector<std::string> hosts = local_addresses();
    hosts.insert(hosts.begin(), {place_.advertised_host, place_.hostname, place_.listen.host, machine_hostname()});
    next = TRY(Credentials::for_node(options, files, hosts, clock_.wall_ms()));
  }
  // The start checks that such a node is no candidate.
  if (next && next->is_restricted() && generation_ != 0 && !(credentials() && credentials()->is_restricted()))
    return Error(ErrorCode::kInvalid, "a node takes a read replica's credential only at its start");
  if (const std::string trouble = trouble_of(next); !trouble.empty()) {
    if (generation_ != 0 && trouble_of(credentials()).empty()) return Error(ErrorCode::kInvalid, trouble);
    log_.error("other nodes will refuse this node's certificate").kv("why", trouble);
  }
  MutexLock lock(mutex_);
  loaded_ = {options, files, next};
  refusal_.clear();
  ++generation_;
  return {};
}

void Security::refresh() {
  MutexLock lock(loading_);
  const Loaded now = loaded();
  if (!now.credentials) return;
  const int64_t age_ms = clock_.wall_ms() - now.credentials->valid_from_ms();
  if (now.credentials->is_of_secret() && (age_ms < 0 || age_ms > Authority::kNodeCertificateMs / 2)) {
    if (const Status renewed = take(now.options, now.files); !renewed.ok()) {
      log_.error("this node's certificate is not renewed").error(renewed.error());
    }
  }
  // A node that has dropped its privileges may not read the files any more. SIGHUP says so.
  const Result<SecurityFiles> read = SecurityFiles::read(files_, now.options);
  if (!read.ok() || read.value() == now.files) return;
  if (std::exchange(last_seen_, read.value()) != read.value()) return;
  // A certificate that was not valid yet may be so now.
  const bool is_news = last_tried_ != read.value();
  const Status taken = take(now.options, read.value());
  if (taken.ok()) log_.info("the changed files of 'security' are in use");
  if (!taken.ok() && is_news) log_.error("the changed files of 'security' are not used").error(taken.error());
}

void Security::note_failed_handshake(const std::string& peer, bool is_node, const Error& why) {
  // A node that starts or stops drops connections, which says nothing about its TLS.
  const bool is_dropped = why.code() == ErrorCode::kUnavailable;
  const bool is_refusal = is_node && !is_dropped;
  if (!is_dropped) ++failed_handshakes_;
  const int64_t now_ms = clock_.monotonic_ns() / 1'000'000;
  if (is_refusal) {
    MutexLock lock(mutex_);
    refusal_ = "no TLS with " + address_without_port(peer) + ": " + why.message();
    refusal_ms_ = now_ms;
  }
  MutexLock lock(logging_);
  repeats_
      .line(is_refusal ? LogLevel::kWarning : LogLevel::kInfo, is_node ? "no TLS with a node" : "no TLS with a client",
            address_without_port(peer), why.message(), now_ms)
      .kv("address", peer)
      .error(why);
}

void Security::announce() const {
  const SecurityStatus now = status();
  if (now.tls != "off")
    log_.info("TLS is on").kv("by", now.tls).kv("accepts_plain", now.accepts_plain ? "true" : "false");
  if (!now.risk.empty()) log_.warning("the node's port is not protected").kv("risk", now.risk);
}

SecurityStatus Security::status() const {
  const Loaded now = loaded();
  SecurityStatus status{.risk = security_risk(now.options, place_.listen),
                        .error = trouble_of(now.credentials),
                        .failed_handshakes = failed_handshakes_,
                        .failed_logins = failed_logins_};
  if (!now.credentials) return status;
  status.tls = now.credentials->is_of_secret() ? "secret" : "certificates";
  status.secret_ids = now.credentials->secret_ids();
  status.accepts_plain = now.credentials->accepts_plain();
  if (!now.credentials->is_of_secret()) status.certificate_until_ms = now.credentials->valid_until_ms();
  MutexLock lock(mutex_);
  if (status.error.empty() && clock_.monotonic_ns() / 1'000'000 - refusal_ms_ < kRefusalShownMs)
    status.error = refusal_;
  return status;
}

}  // namespace litefs
