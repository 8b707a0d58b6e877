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

// The rows of the keys (config/key_parsers.h). `Parsers` is a parameter because lib/tls cannot include lib/config.
template <class Parsers>
void add_security_keys(auto& keys, SecurityOptions& security) {
  keys.add("security.secret", security.secrets, Parsers::secrets,
           "The cluster's secret, which turns TLS and tokens on. During a change a list of two, the new one first.")
      .derived_default("`LITEFS_SECRET`");
  keys.add("security.secret-file", security.secret_file, Parsers::file,
           "A file with the secret, or with two on a line each.");
  keys.add("security.names", security.names, Parsers::host_names,
           "Further host names or addresses for the certificate that the node makes from the secret.");
  keys.add("security.ca-file", security.ca_file, Parsers::file,
           "A PEM file with the authorities that sign the nodes' certificates. It needs `security.cert-file` and "
           "`security.key-file`.");
  keys.add("security.cert-file", security.cert_file, Parsers::file,
           "This node's certificate, followed by any intermediate ones.");
  keys.add("security.key-file", security.key_file, Parsers::file,
           "The private key of this node's certificate, without a passphrase.");
  keys.add("security.peer-names", security.peer_names, Parsers::host_names,
           "With certificates: globs, of which a node's certificate must match one with one of its names.")
      .derived_default("all");
  keys.add("security.accept-plain", security.accepts_plain,
           "Also take plain connections, with all rights, while a cluster changes to TLS.");
  keys.add("security.insecure", security.is_insecure,
           "Lets the node listen beyond loopback without a secret, so that anyone who reaches the port can read and "
           "replace the databases. `LITEFS_INSECURE=1` does the same.");
}

// Where a node listens, and what it is called.
struct NodePlace {
  HostPort listen{};
  std::string advertised_host{};  // by which other nodes reach it; empty if they do not
  std::string hostname{};
};

}  // namespace litefs
