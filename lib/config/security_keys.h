// The keys of litefs.yml below `security`, LITEFS_SECRET and LITEFS_INSECURE. The files that they name are read by the
// node, so a command needs no right to them. Thread rule: one thread.
#pragma once

#include <vector>

#include "config/value_reader.h"

namespace litefs {

inline constexpr const char* kInsecureVariable = "LITEFS_INSECURE";

class SecurityKeys {
 public:
  struct Key {
    const char* name;
    Status (SecurityKeys::*set)(const std::string& key, const YamlNode& value);
  };
  static const std::vector<Key>& keys();

  SecurityKeys(ValueReader& reader, Options& options) : reader_(reader), security_(options.security) {}
  // When all keys have been read: reports those that do not fit each other. `values` has the keys that are given.
  void finish(const std::map<std::string, std::string>& values);

 private:
  Status set_secret(const std::string& key, const YamlNode& value);
  template <std::string SecurityOptions::*field>
  Status set_file(const std::string& key, const YamlNode& value);
  template <std::vector<std::string> SecurityOptions::*field>
  Status set_names(const std::string& key, const YamlNode& value);
  template <bool SecurityOptions::*field>
  Status set_switch(const std::string& key, const YamlNode& value);
  void wrong(const std::string& key, const std::string& why);

  ValueReader& reader_;
  SecurityOptions& security_;
};

// The value of LITEFS_SECRET in this process's environment.
std::optional<std::string> secret_in_environment();
// Takes that value, unless the options have a secret.
Status take_secret_variable(const std::optional<std::string>& value, SecurityOptions& security);

}  // namespace litefs
