// How two nodes merge their token ledgers (auth/token_ledger.h).
//
//   dialler   kTokensPreface, then its ledger: a size (32 bits, little-endian) and the text
//   acceptor  when it has stored what was new: its own ledger in the same way
//
// The acceptor closes when its ledger next grows, or sooner. Nothing more is sent.
//
// Both sides take part only over TLS. While a cluster still accepts plain connections, a stranger could otherwise leave
// a token that holds afterwards. The ledger of a dialler with a read replica's credential is ignored.
// Thread rule: the loop's thread.
#pragma once

#include "auth/token_ledger.h"
#include "env/net/loop.h"

namespace litefs {

inline constexpr uint8_t kTokensPreface[8] = {0xf1, 't', 'o', 'k', 'e', 'n', '1', '\n'};

// Either side of one exchange. May be destroyed at any time, also inside `done`.
class TokenExchange {
 public:
  static constexpr int64_t kExchangeMaxMs = 5000;
  // Called once, with the other side's ledger, and never from within a call.
  using Done = std::function<void(Result<TokenLedger>)>;

  // Dials, and sends `own`.
  TokenExchange(EventLoop& loop, const std::string& address, const TokenLedger& own, Done done);
  // Reads what the dialler sends. answer() follows `done`.
  TokenExchange(EventLoop& loop, std::unique_ptr<Stream> stream, ByteView received, Done done);
  void answer(const TokenLedger& own);
  // After a ledger has come. The caller starts the stream anew, or drops it.
  std::unique_ptr<Stream> release() { return std::move(stream_); }

 private:
  bool begin(std::unique_ptr<Stream> stream);
  void take(ByteView data);
  void end(Result<TokenLedger> ledger);

  Done done_;
  const std::unique_ptr<Timer> deadline_;
  std::unique_ptr<Timer> first_look_;
  std::unique_ptr<Dial> dial_;
  std::unique_ptr<Stream> stream_;
  Bytes received_;
};

}  // namespace litefs
