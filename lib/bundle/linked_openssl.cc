// The OpenSSL that is linked into a self-contained file does not read the machine's openssl.cnf. That is written for
// the machine's own version, and can name modules which this copy cannot load.
#include <openssl/crypto.h>

namespace litefs {
namespace {

// OpenSSL keeps what its first caller has chosen.
[[gnu::constructor]] void start_linked_openssl() {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, nullptr);
}

}  // namespace
}  // namespace litefs
