// Tokens, and the ledger of those that are issued or revoked.
#include "auth/token_ledger.h"
#include "fuzz/fuzz.h"

namespace litefs::fuzz {
namespace {

constexpr const char* kSampleSecret = "q7Lw0cVx3mZr8TbN5hKd2YfJ9sPa6GuE1oRi4WnXtCe";

struct SameRandom final : Random {
  void fill(MutableByteView out) override { std::fill(out.begin(), out.end(), 0xa7); }
};

// The only ones that the secret has signed.
const std::vector<Token>& signed_tokens() {
  static SameRandom random;
  static const std::vector<Token> tokens = {
      Token::make({}, kSampleSecret, false, random).value(),
      Token::make({AccessRole::kAdmin, "a@b", 1'700'000'000'000}, kSampleSecret, true, random).value()};
  return tokens;
}

// Input: the text.
void fuzz_token(ByteView input) {
  const Result<Token> parsed = Token::parse({reinterpret_cast<const char*>(input.data()), input.size()});
  if (!parsed.ok()) return;
  const Token& token = parsed.value();
  CHECK(token.text == text_of(input) && token.role != AccessRole::kAnyone && token.expires_ms >= 0);
  const std::string holder = token.holder();
  CHECK(std::all_of(holder.begin(), holder.end(), [](char c) { return c >= ' ' && c <= '~'; }));
  const auto is_it = [&](const Token& known) { return known.text == token.text; };
  CHECK_EQ(TokenLedger().check(token, {kSampleSecret}, 0).ok(),
           std::any_of(signed_tokens().begin(), signed_tokens().end(), is_it));
  TokenLedger ledger = TokenLedger::of_issued(token);
  CHECK_EQ(ledger.check(token, {}, INT64_MAX).ok(), token.expires_ms == 0);
  CHECK(ledger.merge(TokenLedger::of_revoked(token.id)).value());
  CHECK(!ledger.check(token, {}, 0).ok());
}

Inputs token_seeds() { return {copy_of(signed_tokens()[0].text), copy_of(signed_tokens()[1].text)}; }

// Input: the text.
void fuzz_token_ledger(ByteView input) {
  const Result<TokenLedger> ledger = TokenLedger::parse({reinterpret_cast<const char*>(input.data()), input.size()});
  if (!ledger.ok()) return;
  CHECK(TokenLedger::parse(ledger.value().text()).value() == ledger.value());
  TokenLedger merged;
  CHECK(merged.merge(ledger.value()).ok() && merged == ledger.value());
  CHECK(!merged.merge(ledger.value()).value());
}

Inputs token_ledger_seeds() {
  TokenLedger ledger = TokenLedger::of_issued(signed_tokens()[0]);
  ledger.merge(TokenLedger::of_revoked(signed_tokens()[0].id)).value();
  return {copy_of(TokenLedger().text()), copy_of(ledger.text())};
}

}  // namespace

Targets auth_targets() {
  return {{"token", token_seeds, fuzz_token}, {"token-ledger", token_ledger_seeds, fuzz_token_ledger}};
}

}  // namespace litefs::fuzz
