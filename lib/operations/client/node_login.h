// How a command proves itself to a node's port, and how it verifies that node. Thread rule: one thread.
#pragma once

#include <string>

#include "tls/credentials.h"

namespace litefs {

inline constexpr const char* kTokenVariable = "LITEFS_TOKEN";
inline constexpr const char* kAuthorityVariable = "LITEFS_CA";

// What the command line and the configuration offer. The environment fills in what they leave empty.
struct LoginSources {
  std::string token{};
  std::string ca_file{};
  bool wants_tls = false;  // the URL begins with https://
  SecurityOptions security{};
  // With a read replica's credential: trust the nodes that its holder would follow, and not only its equals.
  bool trusts_as_replica = false;
};

struct NodeLogin {
  Credentials::Ptr tls{};             // null: the connection is plain, and carries no token
  std::vector<std::string> tokens{};  // the given one, or one for each secret
  bool may_be_plain = false;          // if the node turns out to have no TLS
  bool is_restricted = false;         // it comes from a read replica's credential, and suits only nodes that have that

  // Without a token, one that lasts a day is made from the secret, if this user can read that.
  static Result<NodeLogin> find(const LoginSources& sources);
};

}  // namespace litefs
