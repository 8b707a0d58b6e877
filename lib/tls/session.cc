#include "tls/session.h"

#include <openssl/err.h>

#include <algorithm>

#include "base/time_text.h"
#include "tls/authority.h"

namespace litefs {
namespace {

// As ALPN lists them, behind their lengths.
constexpr std::string_view kNodeProtocol = "\x06litefs";
constexpr std::string_view kHttpProtocol = "\x08http/1.1";
constexpr const char* kOtherSecret = "the peer has another secret than this node; give all nodes the same";
constexpr const char* kUnknownCredential =
    "the peer lacks the secret from which this read replica's credential is made";

TlsSession& session_of(const SSL* connection) { return *static_cast<TlsSession*>(SSL_get_app_data(connection)); }

}  // namespace

Result<std::unique_ptr<TlsSession>> TlsSession::create(Credentials::Ptr credentials, Side side, const std::string& host,
                                                       int64_t now_ms) {
  std::unique_ptr<TlsSession> session(new TlsSession(std::move(credentials), side, host, now_ms));
  TRY(session->begin());
  return session;
}

void TlsSession::prepare(SSL_CTX* context) { SSL_CTX_set_alpn_select_cb(context, choose_protocol, nullptr); }

TlsSession::~TlsSession() { SSL_free(connection_); }

Status TlsSession::begin() {
  // One for the process, and never freed, as OpenSSL's own are.
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "litefs session");
    CHECK(made != nullptr);
    BIO_meth_set_read_ex(made, read_input);
    BIO_meth_set_write_ex(made, write_output);
    BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }();
  connection_ = SSL_new(credentials_->context());
  BIO* bio = connection_ ? BIO_new(method) : nullptr;
  if (!bio) return openssl_error("begin a TLS connection");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(connection_, bio, bio);
  SSL_set_app_data(connection_, this);
  X509_VERIFY_PARAM* checks = SSL_get0_param(connection_);
  if (credentials_->is_of_secret()) {
    X509_VERIFY_PARAM_set_flags(checks, X509_V_FLAG_NO_CHECK_TIME);
  } else {
    X509_VERIFY_PARAM_set_time(checks, now_ms_ / 1000);
  }
  if (side_ == Side::kServer) {
    SSL_set_accept_state(connection_);
    return {};
  }
  SSL_set_connect_state(connection_);
  SSL_set_verify(connection_, SSL_VERIFY_PEER, verify);
  is_between_nodes_ = side_ == Side::kNode;
  const ByteView protocol = as_bytes(is_between_nodes_ ? kNodeProtocol : kHttpProtocol);
  bool is_set = SSL_set_alpn_protos(connection_, protocol.data(), static_cast<unsigned>(protocol.size())) == 0;
  if (credentials_->is_of_secret()) {
    const std::string name = credentials_->server_name();
    is_set = is_set && SSL_set_tlsext_host_name(connection_, name.c_str()) == 1;
  } else {
    // OpenSSL takes an empty name for "check none".
    is_set = is_set && !host_.empty() &&
             (is_ip_address(host_) ? X509_VERIFY_PARAM_set1_ip_asc(checks, host_.c_str()) == 1
                                   : X509_VERIFY_PARAM_set1_host(checks, host_.c_str(), 0) == 1 &&
                                         SSL_set_tlsext_host_name(connection_, host_.c_str()) == 1);
  }
  return is_set ? Status() : openssl_error("begin a TLS connection to '" + host_ + "'");
}

int TlsSession::read_input(BIO* bio, char* out, size_t size, size_t* taken) {
  ByteView& input = static_cast<TlsSession*>(BIO_get_data(bio))->input_;
  BIO_clear_retry_flags(bio);
  *taken = std::min(size, input.size());
  if (*taken == 0) {
    BIO_set_retry_read(bio);
    return 0;
  }
  std::memcpy(out, input.data(), *taken);
  input = input.subspan(*taken);
  return 1;
}

int TlsSession::write_output(BIO* bio, const char* bytes, size_t size, size_t* taken) {
  static_cast<TlsSession*>(BIO_get_data(bio))->output_(as_bytes({bytes, size}));
  *taken = size;
  return 1;
}

int TlsSession::choose_protocol(SSL* connection, const uint8_t** chosen, uint8_t* size, const uint8_t* offered,
                                unsigned offered_size, void*) {
  const std::string_view list(reinterpret_cast<const char*>(offered), offered_size);
  if (list == kNodeProtocol) {
    session_of(connection).is_between_nodes_ = true;
    SSL_set_verify(connection, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, verify);
  }
  const size_t at = list == kNodeProtocol ? 0 : list.find(kHttpProtocol);
  if (at == std::string_view::npos) return SSL_TLSEXT_ERR_NOACK;
  *size = offered[at];
  *chosen = offered + at + 1;
  return SSL_TLSEXT_ERR_OK;
}

int TlsSession::verify(int passes, X509_STORE_CTX* check) {
  TlsSession& session =
      session_of(static_cast<SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx())));
  // No chain leads to a read replica's certificate, so OpenSSL's findings about it do not count.
  if (session.is_peer_restricted_ ||
      session.credentials_->replica_right_of(X509_STORE_CTX_get0_cert(check)) != ReplicaRight::kNone) {
    session.is_peer_restricted_ = true;
    if (session.side_ == Side::kServer || session.credentials_->is_restricted()) return 1;
    session.refusal_ = "the peer has a read replica's credential, and serves only nodes that have one too";
    X509_STORE_CTX_set_error(check, X509_V_ERR_INVALID_PURPOSE);
    return 0;
  }
  const bool is_peers_own = X509_STORE_CTX_get_error_depth(check) == 0;
  if (passes && (!is_peers_own || session.credentials_->allows_names_of(X509_STORE_CTX_get0_cert(check)))) return 1;
  const X509* current = X509_STORE_CTX_get_current_cert(check);
  const int code = passes ? X509_V_ERR_APPLICATION_VERIFICATION : X509_STORE_CTX_get_error(check);
  X509_STORE_CTX_set_error(check, session.refuse(code, current ? current : X509_STORE_CTX_get0_cert(check)));
  return 0;
}

int TlsSession::refuse(int code, const X509* certificate) {
  const std::string its = side_ == Side::kCommand ? "the node's certificate " : "the peer's certificate ";
  switch (code) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      refusal_ = its + "has expired, at " + rfc3339_text(valid_until_ms(certificate)) +
                 "; renew it, or set this machine's clock";
      return code;
    case X509_V_ERR_CERT_NOT_YET_VALID:
      refusal_ = its + "is valid only from " + rfc3339_text(valid_from_ms(certificate)) +
                 ": this machine's clock is wrong, or its issuer's was";
      return code;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      refusal_ = its + "is for " + names_text(certificate) + ", not for " + host_;
      return X509_V_ERR_APPLICATION_VERIFICATION;
    case X509_V_ERR_APPLICATION_VERIFICATION:
      refusal_ = its + "is for " + names_text(certificate) + ", which security.peer-names leaves out";
      return code;
    case X509_V_ERR_INVALID_PURPOSE: refusal_ = its + "must allow both serverAuth and clientAuth"; return code;
    default: break;
  }
  const bool has_secret = !Authority::issuer_id(certificate).empty();
  if (credentials_->is_restricted() && side_ == Side::kCommand) {
    refusal_ = "a read replica's credential gives no access to that node's API; do this on a voter, or with a token";
  } else if (credentials_->is_of_secret() && side_ == Side::kCommand) {
    refusal_ = has_secret ? "the node has another secret than the one that this token or command has"
                          : "the node has a certificate of another authority; name that with -ca FILE";
  } else if (credentials_->is_restricted()) {
    refusal_ = kUnknownCredential;
  } else if (credentials_->is_of_secret()) {
    refusal_ = has_secret ? kOtherSecret : "the peer has a certificate of an authority, but this node has a secret";
  } else if (side_ == Side::kCommand) {
    refusal_ = its + "is from an unknown authority; " +
               (has_secret ? "give a -token, or set LITEFS_SECRET" : "name that with -ca FILE");
  } else {
    refusal_ = has_secret
                   ? "the peer has a secret, but this node has certificates"
                   : its + "is not from an authority in security.ca-file: " + X509_verify_cert_error_string(code);
  }
  return X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY;
}

// The reverse of refuse(). Empty for any other alert.
std::string TlsSession::explain_alert(int alert) const {
  if (side_ == Side::kCommand) return "";
  if (!is_between_nodes_) {
    if (alert != SSL_AD_UNKNOWN_CA && alert != SSL_AD_BAD_CERTIFICATE && alert != SSL_AD_CERTIFICATE_UNKNOWN) return "";
    return std::string("the client does not trust this node's certificate") +
           (credentials_->is_of_secret() ? "; 'litefs secret ca' prints the authority that it needs" : "");
  }
  switch (alert) {
    case SSL_AD_UNKNOWN_CA:
      if (credentials_->is_restricted()) return kUnknownCredential;
      return credentials_->is_of_secret() ? kOtherSecret
                                          : "the peer does not know the authority of this node's certificate";
    case SSL_AD_CERTIFICATE_EXPIRED: {
      const int64_t until_ms = credentials_->valid_until_ms();
      return now_ms_ > until_ms ? "this node's certificate has expired, at " + rfc3339_text(until_ms) + "; renew it"
                                : "the peer takes this node's certificate for expired, but it is valid until " +
                                      rfc3339_text(until_ms) + ": a clock is wrong, or the authority has expired";
    }
    case SSL_AD_BAD_CERTIFICATE:
      return "by the peer's clock this node's certificate is not valid yet (it is from " +
             rfc3339_text(credentials_->valid_from_ms()) + "): a clock is wrong";
    case SSL_AD_HANDSHAKE_FAILURE:
      return "the peer refuses the names in this node's certificate: " + names_text(SSL_get_certificate(connection_));
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
      if (credentials_->is_restricted()) return "the peer takes nothing from a node with a read replica's credential";
      return "this node's certificate must allow both serverAuth and clientAuth";
    default: return "";
  }
}

Error TlsSession::failure() {
  const int reason = ERR_GET_REASON(ERR_peek_error());
  const std::string openssls = openssl_reason();
  std::string why = refusal_;
  if (why.empty() && reason > SSL_AD_REASON_OFFSET) why = explain_alert(reason - SSL_AD_REASON_OFFSET);
  if (why.empty() && reason == SSL_R_UNSUPPORTED_PROTOCOL) why = "the client does not speak TLS 1.3";
  if (why.empty() && reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) why = "the peer has no certificate";
  return why.empty() ? Error(ErrorCode::kCorrupt, "TLS has failed: " + openssls) : Error(ErrorCode::kInvalid, why);
}

Result<ByteView> TlsSession::receive(ByteView ciphertext, Bytes& buffer) {
  constexpr uint8_t kAlertByte = 0x15;
  if (!ciphertext.empty() && !std::exchange(has_input_, true) && ciphertext[0] != kHandshakeByte &&
      ciphertext[0] != kAlertByte) {
    return Error(ErrorCode::kUnsupported, "the peer does not speak TLS: it has neither a secret nor certificates");
  }
  // The rest of an earlier record may be among it.
  if (buffer.size() <= ciphertext.size() + kRecordBytesMax) buffer.resize(ciphertext.size() + kRecordBytesMax + 1);
  input_ = ciphertext;
  size_t filled = 0;
  ERR_clear_error();
  while (!has_peer_ended_) {
    size_t read = 0;
    const int done = SSL_read_ex(connection_, buffer.data() + filled, buffer.size() - filled, &read);
    filled += read;
    if (done == 1 && input_.empty() && SSL_has_pending(connection_) == 0) break;
    const int code = SSL_get_error(connection_, done);
    if (code == SSL_ERROR_WANT_READ) break;
    has_peer_ended_ = code == SSL_ERROR_ZERO_RETURN;
    if (code == SSL_ERROR_NONE || has_peer_ended_) continue;
    input_ = {};
    return failure();
  }
  input_ = {};
  is_established_ = is_established_ || SSL_is_init_finished(connection_) == 1;
  return ByteView(buffer).first(filled);
}

Status TlsSession::send(ByteView plaintext) {
  if (plaintext.empty()) return {};
  records_of_key_ += plaintext.size() / kRecordBytesMax + 1;
  if (records_of_key_ >= kRecordsOfKeyMax && SSL_key_update(connection_, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
    records_of_key_ = 0;
  }
  size_t written = 0;
  return SSL_write_ex(connection_, plaintext.data(), plaintext.size(), &written) == 1 ? Status() : failure();
}

void TlsSession::send_end() {
  SSL_shutdown(connection_);
  ERR_clear_error();
}

size_t TlsSession::secret_index() const {
  return credentials_->secret_index_of(SSL_get0_peer_certificate(connection_));
}

PeerIdentity TlsSession::identity_by(const Credentials& credentials) const {
  X509* const peer = SSL_get0_peer_certificate(connection_);
  if (!is_between_nodes_ || !is_established_ || !peer) return {.is_encrypted = true};
  if (is_peer_restricted_) return {.is_encrypted = true, .replica_right = credentials.replica_right_of(peer)};
  return {.is_node = &credentials == credentials_.get() || credentials.trusts_peer_of(connection_),
          .is_encrypted = true};
}

}  // namespace litefs
