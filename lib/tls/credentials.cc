#include "tls/credentials.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/glob.h"
#include "base/time_text.h"
#include "tls/authority.h"
#include "tls/replica_credential.h"
#include "tls/secret.h"
#include "tls/session.h"

namespace litefs {
namespace {

constexpr size_t kPemFileBytesMax = 1u << 20;
constexpr long kPeerChainBytesMax = 32 << 10;
constexpr std::string_view kReplicaServerName = "replica.litefs.internal";
// AES-128 is the fastest, and as strong as the key exchange.
constexpr const char* kCipherSuites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

BioPtr reader_of(ByteView bytes) { return BioPtr(BIO_new_mem_buf(bytes.data(), static_cast<int>(bytes.size()))); }

// OpenSSL would ask on the terminal.
int no_passphrase(char*, int, int, void*) { return -1; }

Result<std::vector<CertificatePtr>> parse_certificates(ByteView pem, const std::string& what) {
  std::vector<CertificatePtr> certificates;
  const BioPtr in = reader_of(pem);
  ERR_clear_error();
  while (X509* next = in ? PEM_read_bio_X509(in.get(), nullptr, no_passphrase, nullptr) : nullptr) {
    certificates.emplace_back(next);
  }
  const bool is_whole = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  ERR_clear_error();
  if (certificates.empty() || !is_whole) {
    return Error(ErrorCode::kInvalid,
                 what + (is_whole || pem.empty() ? " has no certificate in PEM format" : " has a damaged certificate"));
  }
  return certificates;
}

Result<Bytes> read_pem_file(FileSystem& files, const char* key, const std::string& path) {
  Result<Bytes> bytes = files.read_all(path, kPemFileBytesMax);
  if (!bytes.ok()) return bytes.error().with_context(key);
  return bytes;
}

// Returns OpenSSL's code. `purpose` is "ssl_server", "ssl_client" or "default".
int verify_without_time(const SSL_CTX* context, X509* certificate, STACK_OF(X509) * chain, const char* purpose) {
  const OpenSslPtr<X509_STORE_CTX, X509_STORE_CTX_free> check(X509_STORE_CTX_new());
  if (!check || X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), certificate, chain) != 1) {
    return X509_V_ERR_OUT_OF_MEM;
  }
  X509_STORE_CTX_set_default(check.get(), purpose);
  X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME | X509_V_FLAG_PARTIAL_CHAIN);
  const bool passes = X509_verify_cert(check.get()) == 1;
  ERR_clear_error();
  return passes ? X509_V_OK : std::max(X509_STORE_CTX_get_error(check.get()), X509_V_ERR_UNSPECIFIED);
}

}  // namespace

Result<SecurityFiles> SecurityFiles::read(FileSystem& files, const SecurityOptions& options) {
  SecurityFiles content;
  content.secrets = TRY(read_secrets(files, options));
  if (!options.has_certificates()) return content;
  content.authorities = TRY(read_pem_file(files, "security.ca-file", options.ca_file));
  content.chain = TRY(read_pem_file(files, "security.cert-file", options.cert_file));
  content.key = TRY(read_pem_file(files, "security.key-file", options.key_file));
  return content;
}

Result<Credentials::Ptr> Credentials::for_node(const SecurityOptions& options, const SecurityFiles& files,
                                               std::vector<std::string> hosts, int64_t now_ms) {
  CHECK(options.is_on());
  std::shared_ptr<Credentials> made(new Credentials());
  made->accepts_plain_ = options.accepts_plain;
  made->secrets_ = files.secrets;
  TRY(made->make_context());
  if (options.has_certificates()) {
    if (made->is_restricted())
      return Error(ErrorCode::kInvalid, "a read replica's credential takes the place of certificates; remove those");
    made->peer_names_ = options.peer_names;
    TRY(made->trust_authorities(files.authorities, "security.ca-file " + options.ca_file));
    TRY(made->use_certificate(options, files));
  }
  hosts.insert(hosts.end(), options.names.begin(), options.names.end());
  hosts.insert(hosts.end(), {kCommonHost, "localhost", "127.0.0.1", "::1"});
  for (const std::string& secret : files.secrets) TRY(made->learn_authorities(secret, !options.has_certificates()));
  if (!files.secrets.empty()) TRY(made->certify_by_secret(hosts, now_ms));
  return Ptr(std::move(made));
}

Result<Credentials::Ptr> Credentials::for_client(const ClientTrust& trust) {
  std::shared_ptr<Credentials> made(new Credentials());
  TRY(made->make_context());
  if (!trust.authorities.empty()) {
    TRY(made->trust_authorities(trust.authorities, "the file of the authority"));
  } else if (!trust.secrets.empty()) {
    made->secrets_ = trust.secrets;
    TRY(made->trust_secrets(trust.secrets));
  } else if (!trust.authority_key.empty()) {
    TRY(made->trust(TRY(Authority::of_public_key(trust.authority_key))));
  } else if (SSL_CTX_set_default_verify_paths(made->context_) != 1) {
    return openssl_error("read this machine's authorities");
  }
  return Ptr(std::move(made));
}

Credentials::~Credentials() { SSL_CTX_free(context_); }

// Nothing is resumed: each connection proves itself to the credentials of its time.
Status Credentials::make_context() {
  start_openssl();
  context_ = SSL_CTX_new(TLS_method());
  if (!context_ || SSL_CTX_set_min_proto_version(context_, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(context_, kCipherSuites) != 1 || SSL_CTX_set_num_tickets(context_, 0) != 1) {
    return openssl_error("set up TLS 1.3");
  }
  SSL_CTX_set_session_cache_mode(context_, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_options(context_, SSL_OP_NO_TICKET);
  SSL_CTX_set_mode(context_, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_max_cert_list(context_, kPeerChainBytesMax);
  // So that security.ca-file can name an intermediate authority, and leave its root's other children out.
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context_), X509_V_FLAG_PARTIAL_CHAIN);
  TlsSession::prepare(context_);
  return {};
}

Status Credentials::trust(const Authority& authority) {
  is_of_secret_ = true;
  authority_ids_.push_back(authority.id());
  const CertificatePtr root = TRY(authority.root());
  return X509_STORE_add_cert(SSL_CTX_get_cert_store(context_), root.get()) == 1 ? Status()
                                                                                : openssl_error("trust the secret");
}

Status Credentials::trust_secrets(const std::vector<std::string>& secrets) {
  for (const std::string& secret : secrets) TRY(trust(TRY(Authority::of_secret(secret))));
  return {};
}

Status Credentials::trust_authorities(ByteView pem, const std::string& what) {
  const std::vector<CertificatePtr> authorities = TRY(parse_certificates(pem, what));
  for (const CertificatePtr& authority : authorities) {
    if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context_), authority.get()) != 1) return openssl_error(what);
  }
  return {};
}

bool Credentials::is_restricted() const { return !secrets_.empty() && is_replica_credential(secrets_.front()); }

Status Credentials::learn_authorities(const std::string& secret, bool trusts_its_nodes) {
  std::optional<ReplicaCredential> credential;
  if (is_replica_credential(secret)) credential = TRY(ReplicaCredential::parse(secret));
  for (const ReplicaRight right : kReplicaRights) {
    Authority issuer = TRY(!credential                  ? Authority::of_secret(replica_seed(secret, right))
                           : right == credential->right ? Authority::of_secret(secret)
                                                        : Authority::of_public_key(credential->others_key));
    replica_issuers_.push_back({std::make_shared<Authority>(std::move(issuer)), right, authority_ids_.size()});
  }
  const Authority of_nodes =
      TRY(credential ? Authority::of_public_key(credential->nodes_key) : Authority::of_secret(secret));
  if (trusts_its_nodes) return trust(of_nodes);
  authority_ids_.push_back(of_nodes.id());
  return {};
}

Status Credentials::certify_by_secret(const std::vector<std::string>& hosts, int64_t now_ms) {
  key_ = TRY(new_key());
  for (const std::string& secret : secrets_) {
    const Authority authority = TRY(Authority::of_secret(secret));
    certificates_.emplace_back(TRY(authority.issue(key_.get(), hosts, now_ms)));
  }
  if (is_of_secret_ && SSL_CTX_use_cert_and_key(context_, certificates_.back().get(), key_.get(), nullptr, 1) != 1) {
    return openssl_error("use this node's certificate");
  }
  if (certificates_.size() > 1 || !is_of_secret_) SSL_CTX_set_cert_cb(context_, choose_certificate, this);
  return {};
}

int Credentials::choose_certificate(SSL* connection, void* credentials) {
  const Credentials& self = *static_cast<const Credentials*>(credentials);
  const bool is_server = SSL_is_server(connection) == 1;
  const char* name = is_server ? SSL_get_servername(connection, TLSEXT_NAMETYPE_host_name) : nullptr;
  const std::string_view listed = name ? name : "";
  if (!self.is_of_secret_ && !listed.ends_with(kReplicaServerName)) return 1;
  const size_t index = is_server ? self.secret_named_in(listed).value_or(self.certificates_.size() - 1)
                                 : self.secret_index_of(SSL_get0_peer_certificate(connection));
  SSL_certs_clear(connection);  // the node's own may have another type of key, and would stay beside this one
  return SSL_use_cert_and_key(connection, self.certificates_[index].get(), self.key_.get(), nullptr, 1);
}

std::string Credentials::server_name() const {
  std::string name;
  for (const std::string& id : authority_ids_) name += id + ".";
  return name.append(is_restricted() ? kReplicaServerName : kCommonHost);
}

std::optional<size_t> Credentials::secret_named_in(std::string_view text) const {
  for (size_t index = 0; index < authority_ids_.size(); ++index) {
    if (text.contains(authority_ids_[index])) return index;
  }
  for (const ReplicaIssuer& issuer : replica_issuers_) {
    if (text.contains(issuer.authority->id())) return issuer.secret_index;
  }
  return std::nullopt;
}

size_t Credentials::secret_index_of(const X509* certificate) const {
  return certificate ? secret_named_in(Authority::issuer_id(certificate)).value_or(0) : 0;
}

ReplicaRight Credentials::replica_right_of(X509* certificate) const {
  for (const ReplicaIssuer& issuer : replica_issuers_) {
    if (issuer.authority->has_issued(certificate)) return issuer.right;
  }
  return ReplicaRight::kNone;
}

Status Credentials::use_certificate(const SecurityOptions& options, const SecurityFiles& files) {
  const std::string what = "security.cert-file " + options.cert_file;
  const std::vector<CertificatePtr> chain = TRY(parse_certificates(files.chain, what));
  const BioPtr in = reader_of(files.key);
  const KeyPtr key(in ? PEM_read_bio_PrivateKey(in.get(), nullptr, no_passphrase, nullptr) : nullptr);
  const bool fits = key && X509_check_private_key(chain.front().get(), key.get()) == 1;
  ERR_clear_error();
  if (!fits) {
    return Error(ErrorCode::kInvalid, "security.key-file " + options.key_file +
                                          (key ? " is not the key of the first certificate in " + options.cert_file
                                               : " has no private key in PEM format, or one with a passphrase"));
  }
  if (SSL_CTX_use_cert_and_key(context_, chain.front().get(), key.get(), nullptr, 1) != 1) return openssl_error(what);
  for (size_t i = 1; i < chain.size(); ++i) {
    if (SSL_CTX_add1_chain_cert(context_, chain[i].get()) != 1) return openssl_error(what);
  }
  return {};
}

int64_t Credentials::valid_from_ms() const { return litefs::valid_from_ms(SSL_CTX_get0_certificate(context_)); }

int64_t Credentials::valid_until_ms() const { return litefs::valid_until_ms(SSL_CTX_get0_certificate(context_)); }

std::string Credentials::trouble(const std::string& host, int64_t now_ms) const {
  if (is_of_secret_) return "";
  X509* own = SSL_CTX_get0_certificate(context_);
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context_, &chain);
  for (const char* purpose : {"ssl_server", "ssl_client"}) {
    const int code = verify_without_time(context_, own, chain, purpose);
    if (code == X509_V_OK) continue;
    if (code == X509_V_ERR_INVALID_PURPOSE) return "this node's certificate must allow both serverAuth and clientAuth";
    return std::string("this node's certificate is not from an authority in security.ca-file: ") +
           X509_verify_cert_error_string(code);
  }
  if (now_ms > valid_until_ms()) return "this node's certificate has expired, at " + rfc3339_text(valid_until_ms());
  if (now_ms < valid_from_ms()) {
    return "this node's certificate is valid only from " + rfc3339_text(valid_from_ms()) + ": a clock is wrong";
  }
  const bool has_host = host.empty() || (is_ip_address(host) ? X509_check_ip_asc(own, host.c_str(), 0)
                                                             : X509_check_host(own, host.c_str(), 0, 0, nullptr)) == 1;
  if (!has_host) return "this node's certificate is for " + names_text(own) + ", but it is reached as " + host;
  if (!allows_names_of(own))
    return "security.peer-names leaves out this node's own certificate, for " + names_text(own);
  return "";
}

bool Credentials::allows_names_of(const X509* certificate) const {
  for (const std::string& name : names_in(certificate)) {
    for (const std::string& glob : peer_names_) {
      if (matches_glob(glob, name)) return true;
    }
  }
  return peer_names_.empty();
}

bool Credentials::trusts_peer_of(const SSL* connection) const {
  X509* peer = SSL_get0_peer_certificate(connection);
  return peer && verify_without_time(context_, peer, SSL_get_peer_cert_chain(connection), "default") == X509_V_OK &&
         allows_names_of(peer);
}

Result<std::string> authority_pem(const std::string& secret) {
  const Authority authority = TRY(Authority::of_secret(secret));
  const CertificatePtr root = TRY(authority.root());
  const BioPtr out(BIO_new(BIO_s_mem()));
  if (!out || PEM_write_bio_X509(out.get(), root.get()) != 1) return openssl_error("write the cluster's certificate");
  char* text = nullptr;
  const long size = BIO_get_mem_data(out.get(), &text);
  return std::string(text, static_cast<size_t>(size));
}

Result<Bytes> authority_key(const std::string& secret) {
  const Authority authority = TRY(Authority::of_secret(secret));
  return authority.public_key();
}

}  // namespace litefs
