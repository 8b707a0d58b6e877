// The keys of litefs.yml below `proxy`. Thread rule: one thread.
#pragma once

#include <vector>

#include "config/value_reader.h"

namespace litefs {

class ProxyKeys {
 public:
  struct Key {
    const char* name;
    Status (ProxyKeys::*set)(const std::string& key, const YamlNode& value);
  };
  static const std::vector<Key>& keys();

  ProxyKeys(ValueReader& reader, Options& options) : reader_(reader), options_(options) {}
  // When all keys have been read: whether they fit each other.
  Status finish();

 private:
  template <HostPort ProxyOptions::*field>
  Status set_address(const std::string& key, const YamlNode& value);
  template <std::vector<std::string> ProxyOptions::*field>
  Status set_list(const std::string& key, const YamlNode& value);
  template <int64_t ProxyOptions::*field>
  Status set_time(const std::string& key, const YamlNode& value);
  template <bool ProxyOptions::*field>
  Status set_switch(const std::string& key, const YamlNode& value);
  Status set_connections(const std::string& key, const YamlNode& value);
  Status set_target(const std::string& key, const YamlNode& value);
  Status set_balancers(const std::string& key, const YamlNode& value);
  Status set_scopes(const std::string& key, const YamlNode& value);
  Result<ScopeRule> read_scope(const std::string& key, const YamlNode& item);
  Error wrong(const std::string& key, const std::string& why) const;

  ValueReader& reader_;
  Options& options_;
};

}  // namespace litefs
