// The keys of litefs.yml below `security` (docs/operate/security.md). Thread rule: plain values, any thread.
#pragma once

#include <string>
#include <vector>

#include "env/net/address.h"

namespace litefs {

struct SecurityOptions {
  // At most one of these two is set. With certificates, a secret only signs tokens.
  std::vector<std::string> secrets{};  // the newer one first
  std::string secret_file{};

  // All three are set, or none.
  std::string ca_file{};
  std::string cert_file{};
  std::string key_file{};
  std::vector<std::string> peer_names{};  // globs; empty: each certificate of the authority is a node's

  std::vector<std::string> names{};  // further ones for the certificate that a node makes from its secret
  bool accepts_plain = false;        // while a cluster changes to TLS
  bool is_insecure = false;          // a plain port is meant, and no risk is reported

  bool has_secret() const { return !secrets.empty() || !secret_file.empty(); }
  bool has_certificates() const { return !cert_file.empty(); }
  bool is_on() const { return has_secret() || has_certificates(); }
};

// Where a node listens, and what it is called.
struct NodePlace {
  HostPort listen{};
  std::string advertised_host{};  // by which other nodes reach it; empty if they do not
  std::string hostname{};
};

}  // namespace litefs
