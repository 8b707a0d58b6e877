// What a cluster knows about its tokens: which are revoked, and which were issued without a secret.
//
// Entries are only ever added, so nodes agree once each has merged the others' ledgers, in any order. A node keeps its
// ledger in DATA/tokens, which it replaces atomically, and does not have before the first entry.
//
// FORMAT: text, each line with its line end.
//
//   litefs-tokens 1   the first line: the format's version
//   issued HASH       the SHA-256 of a token's text, in 64 hex digits
//   revoked ID        16 hex digits
//   end               the last line
//
// Thread rule: plain values.
#pragma once

#include <set>

#include "auth/token.h"

namespace litefs {

class TokenLedger {
 public:
  // Of each kind.
  static constexpr size_t kEntriesMax = 10'000;
  static constexpr size_t kTextBytesMax = 1u << 20;

  // kCorrupt names the line; kUnsupported: it is of a later release.
  static Result<TokenLedger> parse(std::string_view text);
  std::string text() const;

  static TokenLedger of_issued(const Token& token);
  static TokenLedger of_revoked(const std::string& id);
  // Whether anything was new. kNoSpace changes nothing.
  Result<bool> merge(const TokenLedger& other);

  // With secrets only a signed token holds, so that a new secret ends all that an intruder has left in the ledger.
  // kInvalid says why the token does not hold. It says no more than "not of this cluster" about a forged one.
  Status check(const Token& token, const std::vector<std::string>& secrets, int64_t now_ms) const;

  bool operator==(const TokenLedger&) const = default;

 private:
  std::set<std::string> issued_;
  std::set<std::string> revoked_;
};

}  // namespace litefs
