// What a node may call itself. Thread rule: a pure function, any thread.
#pragma once

#include <string_view>

#include "base/result.h"

namespace litefs {

// A name is shown in `.primary`, in tables and in JSON. So it is one word of UTF-8, of up to 255 bytes. The message of
// kInvalid goes behind the key's name: "has a space…".
Status check_hostname(std::string_view name);

}  // namespace litefs
