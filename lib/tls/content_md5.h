// Thread rule: a pure function.
#pragma once

#include <string>

#include "base/bytes.h"

namespace litefs {

// The value of the header Content-MD5 (RFC 1864). Empty where OpenSSL offers no MD5, as in its FIPS mode.
std::string content_md5(ByteView body);

}  // namespace litefs
