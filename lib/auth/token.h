// Bearer tokens for the HTTP API (docs/operate/security.md).
//
// FORMAT: seven parts between dots. Hex digits are in lower case.
//
//   lfs1       the format's version
//   role       metrics, status, read or admin
//   name       for the log: up to 40 letters, digits and "-_@"; may be empty
//   id         16 hex digits, by which the token is revoked
//   expiry     decimal seconds since 1970; 0: never
//   authority  the public key of the secret's authority in hex, by which a command verifies the node; may be empty
//   proof      64 hex digits: the HMAC-SHA256 of all before its dot, under the key "tokens" of the secret. In a cluster
//              without a secret it is random, and the token's hash is in the ledger (token_ledger.h)
//
// No message of this module repeats a token. Thread rule: plain values, any thread.
#pragma once

#include <string>
#include <vector>

#include "env/clock.h"

namespace litefs {

// Each may do what those before it may.
enum class AccessRole { kAnyone, kMetrics, kStatus, kRead, kAdmin };

const char* access_role_name(AccessRole role);
// Of a token's role.
Result<AccessRole> parse_access_role(const std::string& name);
// Of the tokens that the secret signs. Those of a read replica's credential hold only on the nodes that have it, and
// allow nothing that its holder could not do by following.
AccessRole highest_role_by(const std::string& secret);

struct TokenRequest {
  AccessRole role = AccessRole::kMetrics;
  std::string name{};
  int64_t expires_ms = 0;  // since 1970; 0: never
};

struct Token {
  static constexpr size_t kTextBytesMax = 256;
  static constexpr size_t kIdBytes = 8;

  AccessRole role = AccessRole::kMetrics;
  std::string name{};
  std::string id{};
  int64_t expires_ms = 0;
  Bytes authority_key{};
  std::string text{};

  // With an empty `secret` the proof is random. `names_authority`: the nodes' certificates are made from that secret.
  static Result<Token> make(const TokenRequest& request, const std::string& secret, bool names_authority,
                            Random& random);
  // Checks the form alone. kInvalid: it is no token.
  static Result<Token> parse(std::string_view text);
  static bool is_id(std::string_view text);

  bool is_signed_by(const std::vector<std::string>& secrets) const;
  // The SHA-256 of its text, in hex.
  std::string hash() const;
  // For the log: "token ID (NAME)".
  std::string holder() const;
};

}  // namespace litefs
