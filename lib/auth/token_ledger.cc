#include "auth/token_ledger.h"

#include <sstream>

#include "base/stored_format.h"
#include "base/time_text.h"
#include "tls/crypto.h"

namespace litefs {
namespace {

constexpr std::string_view kLedgerFormat = "litefs-tokens ";
constexpr std::string_view kLedgerHead = "litefs-tokens 1\n";
constexpr std::string_view kLedgerEnd = "end\n";

}  // namespace

Result<TokenLedger> TokenLedger::parse(std::string_view text) {
  if (text.starts_with(kLedgerFormat) && text.size() > kLedgerHead.size() && !text.starts_with(kLedgerHead)) {
    return written_by_later_release("the list of tokens");
  }
  if (text.size() > kTextBytesMax || !text.starts_with(kLedgerHead) ||
      !text.ends_with("\n" + std::string(kLedgerEnd))) {
    return Error(ErrorCode::kCorrupt, "the list of tokens is cut short, or is none");
  }
  TokenLedger ledger;
  std::istringstream lines(
      std::string(text.substr(kLedgerHead.size(), text.size() - kLedgerHead.size() - kLedgerEnd.size())));
  size_t number = 1;
  for (std::string line; std::getline(lines, line);) {
    ++number;
    const std::string value = line.substr(line.find(' ') + 1);
    const bool is_issued = line.starts_with("issued ") && value.size() == 2 * sizeof(Digest) && parse_hex(value);
    const bool is_revoked = line.starts_with("revoked ") && Token::is_id(value);
    std::set<std::string>& entries = is_issued ? ledger.issued_ : ledger.revoked_;
    if ((!is_issued && !is_revoked) || entries.size() == kEntriesMax) {
      return Error(ErrorCode::kCorrupt, "the list of tokens is damaged in line " + std::to_string(number));
    }
    entries.insert(value);
  }
  return ledger;
}

std::string TokenLedger::text() const {
  std::string text(kLedgerHead);
  for (const std::string& hash : issued_) text += "issued " + hash + "\n";
  for (const std::string& id : revoked_) text += "revoked " + id + "\n";
  return text.append(kLedgerEnd);
}

TokenLedger TokenLedger::of_issued(const Token& token) {
  TokenLedger ledger;
  ledger.issued_.insert(token.hash());
  return ledger;
}

TokenLedger TokenLedger::of_revoked(const std::string& id) {
  CHECK(Token::is_id(id));
  TokenLedger ledger;
  ledger.revoked_.insert(id);
  return ledger;
}

Result<bool> TokenLedger::merge(const TokenLedger& other) {
  TokenLedger merged = other;
  merged.issued_.insert(issued_.begin(), issued_.end());
  merged.revoked_.insert(revoked_.begin(), revoked_.end());
  if (merged.issued_.size() > kEntriesMax || merged.revoked_.size() > kEntriesMax) {
    return Error(ErrorCode::kNoSpace, "a cluster lists at most 10,000 issued and 10,000 revoked tokens");
  }
  const bool is_new = merged != *this;
  *this = std::move(merged);
  return is_new;
}

Status TokenLedger::check(const Token& token, const std::vector<std::string>& secrets, int64_t now_ms) const {
  if (secrets.empty() ? !issued_.contains(token.hash()) : !token.is_signed_by(secrets)) {
    return Error(ErrorCode::kInvalid, "the token is not of this cluster, or its secret has been replaced");
  }
  if (revoked_.contains(token.id)) return Error(ErrorCode::kInvalid, "the token has been revoked");
  if (token.expires_ms != 0 && now_ms >= token.expires_ms) {
    return Error(ErrorCode::kInvalid, "the token has expired, at " + rfc3339_text(token.expires_ms));
  }
  return {};
}

}  // namespace litefs
