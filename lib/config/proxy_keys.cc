#include "config/proxy_keys.h"

#include "base/text.h"
#include "config/primary_alone.h"

namespace litefs {

template <HostPort ProxyOptions::*field>
Status ProxyKeys::set_address(const std::string& key, const YamlNode& value) {
  const std::string text = TRY(reader_.text(key, value));
  if (text.empty()) return {};
  options_.proxy.*field =
      TRY(reader_.parsed(key, value, text.starts_with("http://") ? parse_http_url : parse_listen_address));
  if ((options_.proxy.*field).port == 0) return wrong(key, "needs a port other than 0");
  return {};
}

Status ProxyKeys::set_target(const std::string& key, const YamlNode& value) {
  if (!TRY(reader_.text(key, value)).starts_with(kUnixScheme)) return set_address<&ProxyOptions::target>(key, value);
  options_.proxy.target = TRY(reader_.parsed(key, value, parse_application_address));
  return {};
}

Status ProxyKeys::set_balancers(const std::string& key, const YamlNode& value) {
  const bool is_list = value.kind == YamlNode::Kind::kList;
  for (size_t i = 0; i < (is_list ? value.items.size() : 1); i++)
    options_.proxy.balancers.push_back(TRY(reader_.parsed(key, is_list ? value.items[i] : value, AddressRange::parse)));
  return {};
}

// One value is one item, with any commas: names and paths may have them.
template <std::vector<std::string> ProxyOptions::*field>
Status ProxyKeys::set_list(const std::string& key, const YamlNode& value) {
  const bool is_list = value.kind == YamlNode::Kind::kList;
  for (size_t i = 0; i < (is_list ? value.items.size() : 1); i++) {
    const std::string item = TRY(reader_.text(key, is_list ? value.items[i] : value));
    if (!item.empty()) (options_.proxy.*field).push_back(item);
  }
  return {};
}

template <int64_t ProxyOptions::*field>
Status ProxyKeys::set_time(const std::string& key, const YamlNode& value) {
  options_.proxy.*field = TRY(reader_.parsed(key, value, parse_duration_ms));
  return {};
}

template <bool ProxyOptions::*field>
Status ProxyKeys::set_switch(const std::string& key, const YamlNode& value) {
  options_.proxy.*field = TRY(reader_.parsed(key, value, parse_bool));
  return {};
}

Status ProxyKeys::set_connections(const std::string& key, const YamlNode& value) {
  const std::string text = TRY(reader_.text(key, value));
  size_t count = 0;
  if (!read_number(text, 10, count) || count == 0) return wrong(key, "must be a number above 0");
  options_.proxy.connections_max = count;
  return {};
}

Status ProxyKeys::set_scopes(const std::string& key, const YamlNode& value) {
  if (value.kind != YamlNode::Kind::kList) return wrong(key, "is a list, whose items begin with '- path: PATTERN'");
  for (const YamlNode& item : value.items) options_.proxy.scopes.push_back(TRY(read_scope(key, item)));
  return {};
}

Result<ScopeRule> ProxyKeys::read_scope(const std::string& key, const YamlNode& item) {
  ScopeRule rule;
  for (const YamlNode::Entry& entry : item.entries) {
    const std::string inner = key + "." + entry.key;
    if (entry.key == "path") {
      rule.path = TRY(reader_.text(inner, entry.value));
    } else if (entry.key != "db") {
      return reader_.at(entry.line, inner, "is unknown; an item has 'path' and 'db'");
    } else if (entry.value.kind == YamlNode::Kind::kList) {
      rule.databases = TRY(reader_.texts(inner, entry.value));
    } else {
      rule.databases = {TRY(reader_.text(inner, entry.value))};
    }
  }
  const auto refuse = [&](const std::string& why) { return reader_.at(item.line, key, why); };
  if (!rule.path.starts_with('/')) return refuse("an item needs a 'path' that begins with a slash");
  const size_t variable = rule.path.find(kScopeVariable), after = variable + kScopeVariable.size();
  const bool has_variable = variable != std::string::npos;
  if (has_variable && (rule.path[variable - 1] != '/' || rule.path.find('*') < variable ||
                       (after < rule.path.size() && rule.path[after] != '/') ||
                       rule.path.find(kScopeVariable, after) != std::string::npos)) {
    return refuse("{name} is one whole segment of the path, before any '*', as in /tenants/{name}/*");
  }
  if (rule.databases.empty()) return refuse("an item needs 'db', with the name of a database or a list of them");
  for (const std::string& name : rule.databases) {
    if (name.empty() || name.starts_with('/') || name.find('*') != std::string::npos)
      return refuse("'db' has names as 'litefs status' shows them, and no globs");
    if (!has_variable && name.find(kScopeVariable) != std::string::npos) return refuse("its 'path' has no {name}");
  }
  return rule;
}

const std::vector<ProxyKeys::Key>& ProxyKeys::keys() {
  static const std::vector<Key> kKeys = {
      {"proxy.addr", &ProxyKeys::set_address<&ProxyOptions::listen>},
      {"proxy.target", &ProxyKeys::set_target},
      {"proxy.balancers", &ProxyKeys::set_balancers},
      {"proxy.db", &ProxyKeys::set_list<&ProxyOptions::databases>},
      {"proxy.passthrough", &ProxyKeys::set_list<&ProxyOptions::passthrough>},
      {"proxy.always-forward", &ProxyKeys::set_list<&ProxyOptions::always_forward>},
      {"proxy.scopes", &ProxyKeys::set_scopes},
      {"proxy.fly-replay", &ProxyKeys::set_switch<&ProxyOptions::fly_replay>},
      {"proxy.standby", &ProxyKeys::set_switch<&ProxyOptions::standby>},
      {"proxy.debug", &ProxyKeys::set_switch<&ProxyOptions::debug>},
      {"proxy.max-connections", &ProxyKeys::set_connections},
      {"proxy.max-lag", &ProxyKeys::set_time<&ProxyOptions::lag_max_ms>},
      {"proxy.primary-redirect-timeout", &ProxyKeys::set_time<&ProxyOptions::primary_wait_ms>},
      {"proxy.position-timeout", &ProxyKeys::set_time<&ProxyOptions::position_wait_ms>},
      {"proxy.target-timeout", &ProxyKeys::set_time<&ProxyOptions::target_wait_ms>},
      {"proxy.read-timeout", &ProxyKeys::set_time<&ProxyOptions::read_ms>},
      {"proxy.read-header-timeout", &ProxyKeys::set_time<&ProxyOptions::read_header_ms>},
      {"proxy.write-timeout", &ProxyKeys::set_time<&ProxyOptions::write_ms>},
      {"proxy.idle-timeout", &ProxyKeys::set_time<&ProxyOptions::idle_ms>},
  };
  return kKeys;
}

Error ProxyKeys::wrong(const std::string& key, const std::string& why) const {
  const int line = reader_.line_of(key);
  return reader_.at(line != 0 ? line : reader_.line_of("proxy"), key, why);
}

Status ProxyKeys::finish() {
  ProxyOptions& proxy = options_.proxy;
  // As in LiteFS an empty target turns the proxy off.
  if (proxy.listen.port != 0 && reader_.line_of("proxy.target") == 0) {
    return as_missing(wrong("proxy.target", "is missing; it says where the application listens, as localhost:8081"));
  }
  if (!proxy.is_wanted()) return {};
  if (proxy.listen.port == 0)
    return as_missing(wrong("proxy.addr", "is missing; it says where the proxy listens, as :8080"));
  if (proxy.listen == options_.listen) return wrong("proxy.addr", "is http.addr; the proxy needs a port of its own");
  const auto is_here = [](const std::string& host) {
    return host.empty() || host == "localhost" || host == "127.0.0.1" || host == "0.0.0.0";
  };
  if (proxy.target == proxy.listen ||
      (proxy.target.port == proxy.listen.port && is_here(proxy.target.host) && is_here(proxy.listen.host))) {
    return wrong("proxy.target", "is the proxy itself; the application needs a port of its own");
  }
  if (reader_.line_of("proxy.standby") == 0) proxy.standby = has_primary_command(options_);
  if (proxy.databases.empty() && !proxy.standby) {
    return as_missing(wrong("proxy.db", "is missing; it names the databases for which reads wait, as app.db or \"*\""));
  }
  for (std::string& name : proxy.databases) {
    if (name.starts_with(options_.fuse_dir + "/")) name.erase(0, options_.fuse_dir.size() + 1);
    if (name.starts_with("./")) name.erase(0, 2);
    if (name.starts_with('/')) return wrong("proxy.db", name + " is not in fuse.dir; give its name there, as app.db");
  }
  return {};
}

}  // namespace litefs
