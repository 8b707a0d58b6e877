#include "web/access_control.h"

#include "base/json_writer.h"
#include "db/state/status_board.h"
#include "node/node.h"
#include "repl/session_times.h"
#include "tls/replica_credential.h"
#include "web/answers.h"

namespace litefs {
namespace {

constexpr const char* kChallenge = "Bearer realm=\"litefs\"";

// Nothing if the request has no such header.
std::optional<std::string_view> bearer_of(const RequestHead& request) {
  constexpr std::string_view kScheme = "Bearer ";
  const std::string_view value = request.headers.get("Authorization");
  if (!equal_but_for_case(value.substr(0, kScheme.size()), kScheme)) return std::nullopt;
  return without_blanks_around(value.substr(kScheme.size()));
}

bool is_open_to(const PeerIdentity& peer, const Credentials::Ptr& credentials) {
  return !credentials || (credentials->accepts_plain() && !peer.is_encrypted);
}

// The secrets, and the read replicas' credentials that are made from them.
std::vector<std::string> with_replicas(const std::vector<std::string>& secrets) {
  std::vector<std::string> signers = secrets;
  for (const std::string& secret : secrets) {
    for (const ReplicaRight right : kReplicaRights) {
      const Result<ReplicaCredential> credential = ReplicaCredential::make(secret, right);
      if (credential.ok()) signers.push_back(credential.value().text());
    }
  }
  return signers;
}

}  // namespace

AccessControl::AccessControl(Node& node, WebThreads& threads, TokenLedger ledger)
    : node_(node),
      threads_(threads),
      security_(*node.environment().security),
      tokens_(node, threads, std::move(ledger)),
      repeats_(node.environment().log),
      timer_(threads.loop().timer([this] { tick(); })) {
  timer_->start(0, kTickMs);
}

std::variant<Caller, AccessRefusal> AccessControl::admit(const HttpExchangePtr& exchange, AccessRole needed,
                                                         bool admits_replicas) {
  const PeerIdentity& peer = exchange->identity();
  if (!peer.local_user.empty()) return Caller{AccessRole::kAdmin, peer.local_user};
  const Credentials::Ptr credentials = security_.credentials();
  if (admitted_.size() == admitted_.capacity()) {
    std::erase_if(admitted_, [](const Admitted& one) { return one.exchange.expired(); });
  }
  if (is_open_to(peer, credentials)) {
    admitted_.push_back({exchange, std::nullopt});
    return Caller{AccessRole::kAdmin, "anyone at " + exchange->peer()};
  }
  if (needed == AccessRole::kAnyone && (!peer.is_encrypted || !bearer_of(exchange->request()))) return Caller();
  const std::variant<Token, AccessRefusal> login = log_in(*exchange, *credentials, admits_replicas);
  if (const auto* refusal = std::get_if<AccessRefusal>(&login)) {
    if (needed == AccessRole::kAnyone) return Caller();
    exchange->add_header(refusal->status == 429 ? "Retry-After" : "WWW-Authenticate",
                         refusal->status == 429 ? "1" : kChallenge);
    return *refusal;
  }
  const auto& token = std::get<Token>(login);
  const std::string who = token.holder() + " at " + exchange->peer();
  if (token.role < needed) {
    const std::string why = std::string("this needs the role ") + access_role_name(needed) + ", and the token has " +
                            access_role_name(token.role);
    repeats_.line(LogLevel::kWarning, "request refused", token.id, why, threads_.loop().now_ms())
        .kv("by", who)
        .kv("why", why);
    return AccessRefusal{403, why};
  }
  if (!admits_replicas) admitted_.push_back({exchange, token});
  return Caller{token.role, who};
}

std::variant<Token, AccessRefusal> AccessControl::log_in(HttpExchange& exchange, const Credentials& credentials,
                                                         bool admits_replicas) {
  const std::optional<std::string_view> text = bearer_of(exchange.request());
  if (!exchange.identity().is_encrypted) {
    if (text)
      return refuse_login(exchange,
                          "the token has come without TLS, so others may have read it: use https://, and revoke it");
    return AccessRefusal{401, "this node requires TLS and a token: use https://, with 'Authorization: Bearer TOKEN'"};
  }
  if (!text) return AccessRefusal{401, "this needs 'Authorization: Bearer TOKEN'; 'litefs token new' makes a token"};
  const Result<Token> token = Token::parse(*text);
  const std::string hash = token.ok() ? token.value().hash() : "";
  if (failures_.is_exceeded(exchange.peer(), threads_.loop().now_ms()) && !passed_.contains(hash)) {
    return AccessRefusal{429, "too many logins from this address have failed; try again in a second"};
  }
  if (!token.ok()) return refuse_login(exchange, token.error().message());
  const std::vector<std::string> signers =
      admits_replicas ? with_replicas(credentials.secrets()) : credentials.secrets();
  const Status holds = tokens_.ledger().check(token.value(), signers, node_.environment().clock.wall_ms());
  if (!holds.ok()) {
    passed_.erase(hash);
    return refuse_login(exchange, holds.error().message());
  }
  if (passed_.size() == kPassedMax && !passed_.contains(hash)) passed_.erase(passed_.begin());
  passed_.insert(hash);
  return token.value();
}

AccessRefusal AccessControl::refuse_login(HttpExchange& exchange, const std::string& why) {
  const int64_t now_ms = threads_.loop().now_ms();
  failures_.count(exchange.peer(), now_ms);
  security_.note_failed_login();
  repeats_.line(LogLevel::kWarning, "login failed", address_without_port(exchange.peer()), why, now_ms)
      .kv("client", exchange.peer())
      .kv("why", why);
  return {401, why};
}

Status AccessControl::check_may_manage_tokens(const HttpExchange& exchange) const {
  if (!security_.credentials())
    return Error(ErrorCode::kInvalid, "this node has neither a secret nor certificates, so it has no tokens");
  if (exchange.identity().is_encrypted || !exchange.identity().local_user.empty()) return {};
  return Error(ErrorCode::kInvalid, "tokens are managed only with TLS and an admin's token, or on the node's machine");
}

Status AccessControl::issue_token(const HttpExchangePtr& exchange) {
  TRY(check_may_manage_tokens(*exchange));
  const Credentials::Ptr credentials = security_.credentials();
  if (!credentials) return Error(ErrorCode::kBusy, "the node's security has just changed");
  TokenRequest request{.role = TRY(parse_access_role(exchange->request().query("role").value_or(""))),
                       .name = exchange->request().query("name").value_or("")};
  if (const std::optional<int64_t> life_ms = TRY(parameter(*exchange, "expires", parse_duration_ms))) {
    request.expires_ms = node_.environment().clock.wall_ms() + *life_ms;
  }
  const std::string secret = credentials->secrets().empty() ? "" : credentials->secrets().front();
  const Token token = TRY(Token::make(request, secret, credentials->is_of_secret(), node_.environment().random));
  node_.environment().log.info("token issued").kv("token", token.holder()).kv("role", access_role_name(token.role));
  answer_when_spread(exchange, secret.empty() ? TokenLedger::of_issued(token) : TokenLedger(), token);
  return {};
}

Status AccessControl::revoke_token(const HttpExchangePtr& exchange) {
  TRY(check_may_manage_tokens(*exchange));
  if (const Credentials::Ptr credentials = security_.credentials(); credentials && credentials->is_restricted())
    return Error(ErrorCode::kInvalid, "this node has a read replica's credential; revoke the token on a voter");
  const std::string id = exchange->request().query("id").value_or("");
  if (!Token::is_id(id)) return Error(ErrorCode::kInvalid, "id: is not the 16 hex digits of a token's id");
  answer_when_spread(exchange, TokenLedger::of_revoked(id), {.id = id});
  return {};
}

void AccessControl::answer_when_spread(const HttpExchangePtr& exchange, const TokenLedger& entries,
                                       const Token& token) {
  const auto answer = [exchange, token](const Result<TokenKeeper::Spread>& spread) {
    if (!spread.ok()) return respond_error(*exchange, spread.error());
    JsonWriter json;
    json.begin_object().key("id").value(token.id);
    if (!token.text.empty()) json.key("token").value(token.text);
    json.key("told").begin_array();
    for (const std::string& url : spread.value().told) json.value(url);
    json.end_array().key("untold").begin_array();
    for (const auto& [url, why] : spread.value().untold)
      json.begin_object().key("url").value(url).key("error").value(why).end_object();
    exchange->add_header("Cache-Control", "no-store");
    exchange->respond(200, kJsonType, json.end_array().end_object().take());
  };
  // A token may revoke itself, and gets its answer.
  std::erase_if(admitted_, [&](const Admitted& one) { return one.exchange.lock() == exchange; });
  entries == TokenLedger() ? answer(TokenKeeper::Spread()) : tokens_.add(entries, answer);
}

void AccessControl::tick() {
  const Credentials::Ptr credentials = security_.credentials();
  cut_off_lapsed(credentials);
  if (!credentials) return timer_->stop();
  if (!threads_.ensure_worker()) return;
  tokens_.tick();
  if (++ticks_ % kTicksToRefresh != 0 || std::exchange(is_refreshing_, true)) return;
  ticks_ = 0;
  const auto job = [&security = security_] {
    security.refresh();
    return true;
  };
  threads_.work(job, [this](bool) { is_refreshing_ = false; });
}

void AccessControl::cut_off_lapsed(const Credentials::Ptr& credentials) {
  for (Admitted& one : std::exchange(admitted_, {})) {
    const HttpExchangePtr exchange = one.exchange.lock();
    if (!exchange || exchange->is_over()) continue;
    const bool holds =
        is_open_to(exchange->identity(), credentials) ||
        (one.token &&
         tokens_.ledger().check(*one.token, credentials->secrets(), node_.environment().clock.wall_ms()).ok());
    holds ? admitted_.push_back(std::move(one)) : exchange->cut_off();
  }
}

}  // namespace litefs
