// How a proxy finds out that a request has not reached the primary's proxy, and never will.
//
// A connection can die without a word, as when a NAT forgets it. A write that was sent into it must be sent again,
// unless only its response was lost.
//
// 1. The primary's response has a number in kTicketHeader, which is good for one request.
// 2. The next request on that connection shows the ticket, or 0 if there is none. The primary sends a request back
//    unseen if its ticket is not good.
// 3. If no answer comes, the sender withdraws the ticket over another connection, in kWithdrawHeader. If the ticket was
//    still good, the primary repeats that header, as often as it is asked. The request can then be sent again.
//
// A primary that has restarted, or has forgotten a ticket, neither takes the request nor confirms a withdrawal.
// Thread rule: the proxy's loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <unordered_map>

#include "env/clock.h"
#include "http/exchange.h"
#include "http/message.h"

namespace litefs {

inline constexpr const char* kTicketHeader = "Litefs-Ticket";
inline constexpr const char* kWithdrawHeader = "Litefs-Withdraw";
inline constexpr const char* kProxyHealthPath = "/litefs/health";

// Removes the header, and returns its number; 0 if it has none.
uint64_t take_ticket(HttpHeaders& headers, std::string_view name);

// The tickets that this node has issued and that no request has used.
class Tickets {
 public:
  enum class Verdict { kAdmitted, kVoid, kAnswered };

  explicit Tickets(Random& random) : random_(random) {}

  // Uses up the ticket of another node's request, and puts the next into its response. Answers a withdrawal itself.
  Verdict check(HttpExchange& exchange);

 private:
  // Each connection that ends leaves a ticket. When `newer_` has so many, those in `older_` are forgotten.
  static constexpr size_t kGenerationMax = 8192;

  enum class State { kGood, kWithdrawn };
  using Generation = std::unordered_map<uint64_t, State>;

  uint64_t issue();
  Generation& generation_of(uint64_t ticket) { return older_.contains(ticket) ? older_ : newer_; }
  bool use_up(uint64_t ticket);
  bool withdraw(uint64_t ticket);

  Random& random_;
  Generation newer_;
  Generation older_;
};

}  // namespace litefs
