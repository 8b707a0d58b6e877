// The parsers and checks of the keys below `security`, whose rows are in tls/security_options.h, and the variables
// LITEFS_SECRET and LITEFS_INSECURE. Only the node opens the files that the keys name, so a command needs no permission
// to read them. Thread rule: any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"
#include "config/options.h"
#include "tls/security_options.h"

namespace litefs {

inline constexpr const char* kInsecureVariable = "LITEFS_INSECURE";

// The argument of add_security_keys().
struct SecurityParsers {
  static Status secrets(const KeyValue& value, std::vector<std::string>& field);
  static Status file(const KeyValue& value, std::string& field);
  static Status host_names(const KeyValue& value, std::vector<std::string>& field);
};

// Takes the defaults from the two variables, and reports keys that do not fit each other.
void finish_security_keys(ValueReader& reader, SecurityOptions& security);

// The value of LITEFS_SECRET in this process's environment.
std::optional<std::string> secret_in_environment();
// Takes `value` as the secret, unless the options have a secret.
Status take_secret_variable(const std::optional<std::string>& value, SecurityOptions& security);

}  // namespace litefs
