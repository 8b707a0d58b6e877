// Who may use the HTTP API (docs/operate/security.md), and the routes that issue and revoke tokens.
//
// A request's rights come from its bearer token, or from the local socket, which only the node's user and root can
// open. They never come from its connection's certificate or address, so nothing that forwards a request lends it any.
// Without security, and on a plain connection while those are accepted, anyone may do anything but manage tokens.
// Thread rule: the web loop's thread.
#pragma once

#include <variant>

#include "base/repeat_log.h"
#include "http/exchange.h"
#include "tls/failure_limit.h"
#include "tls/security.h"
#include "web/token_keeper.h"

namespace litefs {

struct Caller {
  AccessRole role = AccessRole::kAnyone;
  std::string who{};  // for the log
};

struct AccessRefusal {
  int status = 401;
  std::string line{};
};

class AccessControl {
 public:
  AccessControl(Node& node, WebThreads& threads, TokenLedger ledger);

  // Returns the caller if it has the role. Otherwise it adds the headers of the refusal, which the caller sends. A
  // request that is still under way when its token ceases to hold is cut off.
  // `admits_replicas`: tokens that a read replica's credential has signed hold too. Only for a short answer that tells
  // no more than following does.
  std::variant<Caller, AccessRefusal> admit(const HttpExchangePtr& exchange, AccessRole needed, bool admits_replicas);

  Status issue_token(const HttpExchangePtr& exchange);
  Status revoke_token(const HttpExchangePtr& exchange);
  TokenKeeper& tokens() { return tokens_; }
  // The timer stands still while security is off. This starts it again.
  void security_changed() { timer_->start(0, kTickMs); }

 private:
  static constexpr int64_t kTickMs = 1000;
  static constexpr int kTicksToRefresh = 2;
  static constexpr int64_t kFailuresAtOnce = 20;
  static constexpr int64_t kFailurePauseMs = 1000;
  static constexpr size_t kPassedMax = 1024;

  struct Admitted {
    std::weak_ptr<HttpExchange> exchange;
    std::optional<Token> token;  // nothing: it needed none
  };

  std::variant<Token, AccessRefusal> log_in(HttpExchange& exchange, const Credentials& credentials,
                                            bool admits_replicas);
  AccessRefusal refuse_login(HttpExchange& exchange, const std::string& why);
  Status check_may_manage_tokens(const HttpExchange& exchange) const;
  void answer_when_spread(const HttpExchangePtr& exchange, const TokenLedger& entries, const Token& token);
  void tick();
  void cut_off_lapsed(const Credentials::Ptr& credentials);

  Node& node_;
  WebThreads& threads_;
  Security& security_;
  TokenKeeper tokens_;
  RepeatLog repeats_;
  FailureLimit failures_{kFailuresAtOnce, kFailurePauseMs};
  std::set<std::string> passed_;  // hashes of tokens that have held: a neighbour's failures do not lock them out
  std::vector<Admitted> admitted_;
  const std::unique_ptr<Timer> timer_;
  int ticks_ = 0;
  bool is_refreshing_ = false;
};

}  // namespace litefs
