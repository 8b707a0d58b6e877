// Turns the typed options into keys of the configuration. A part of litefs/node.hpp.
#ifndef LITEFS_DETAIL_SETTINGS_HPP
#define LITEFS_DETAIL_SETTINGS_HPP

#include <litefs/options.hpp>

namespace litefs {
inline namespace v1 {
namespace detail {

using Settings = std::vector<std::pair<std::string, std::string>>;

inline std::string url_of(const std::string& address) {
  return address.find("://") == std::string::npos ? "http://" + address : address;
}

inline std::string yaml_list(const std::vector<std::string>& items) {
  std::string list = "[";
  for (const std::string& item : items) {
    list += '\'';
    for (const char c : item) list.append(c == '\'' ? 2 : 1, c);
    list += "', ";
  }
  return list + "]";
}

inline void set_self(Settings& settings, const std::string& self) {
  const std::string address = url_of(self).substr(url_of(self).find("://") + 3);
  const std::size_t colon = address.rfind(':');
  if (colon == std::string::npos) throw Error(Errc::invalid, "self is '" + self + "', and must be HOST:PORT");
  const bool is_loopback =
      address.starts_with("127.") || address.starts_with("localhost:") || address.starts_with("[::1]");
  settings.insert(settings.end(), {{"lease.advertise-url", url_of(self)},
                                   {"lease.hostname", address},
                                   {"http.addr", is_loopback ? address : address.substr(colon)}});
}

inline Settings cluster_settings(const Options& options) {
  Settings settings;
  if (const auto* raft = std::get_if<Raft>(&options.cluster)) {
    std::vector<std::string> peers(raft->peers.size());
    std::transform(raft->peers.begin(), raft->peers.end(), peers.begin(), url_of);
    settings = {{"lease.type", "raft"}};
    if (!peers.empty()) settings.emplace_back("lease.raft.peers", yaml_list(peers));
    if (raft->election_timeout)
      settings.emplace_back("lease.raft.election-timeout", std::to_string(raft->election_timeout->count()) + "ms");
    set_self(settings, raft->self);
  } else if (const auto* bucket = std::get_if<Bucket>(&options.cluster)) {
    settings = {{"lease.type", "bucket"}};
    set_self(settings, bucket->self);
  } else if (const auto* primary = std::get_if<Primary>(&options.cluster)) {
    settings = {{"lease.type", "static"}, {"lease.candidate", "true"}};
    set_self(settings, primary->self);
  } else if (const auto* replica = std::get_if<ReplicaOf>(&options.cluster)) {
    settings = {{"lease.type", "static"},
                {"lease.candidate", "false"},
                {"lease.advertise-url", url_of(replica->primary)},
                {"http.addr", "none"}};
  }
  return settings;
}

// A later key goes before an earlier one.
inline Settings settings_of(const Options& options) {
  Settings settings = cluster_settings(options);
  const auto set = [&](const char* key, const std::string& value) {
    if (!value.empty()) settings.emplace_back(key, value);
  };
  set("lease.hostname", options.name);
  // As a list, since a plain value in brackets would be read as YAML.
  if (!options.secret.empty()) set("security.secret", yaml_list({options.secret}));
  set("http.addr", options.listen);
  if (const std::optional<Durability> level = options.durability)
    set("durability.level", level == Durability::async ? "async" : level == Durability::quorum ? "quorum" : "backup");
  set("backup.url", options.backup.url);
  if (!options.backup.key.empty()) set("backup.key", yaml_list({options.backup.key}));
  if (!options.backup.url.empty()) set("backup.restore-if-empty", options.backup.restores_if_empty ? "true" : "false");
  if (!options.feeds.empty()) set("changes.databases", yaml_list(options.feeds));
  if (options.forwards_writes) set("replica-writes", "forward");
  settings.insert(settings.end(), options.settings.begin(), options.settings.end());
  return settings;
}

}  // namespace detail
}  // namespace v1
}  // namespace litefs

#endif  // LITEFS_DETAIL_SETTINGS_HPP
