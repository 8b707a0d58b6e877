#include "config/proxy_options.h"

#include "config/options.h"
#include "config/primary_alone.h"
#include "config/value_reader.h"
#include "config/values.h"

namespace litefs {
namespace {

Result<ScopeRule> read_scope_rule(const KeyValue& item) {
  ScopeRule rule;
  for (const YamlNode::Entry& entry : item.node.entries) {
    const KeyValue value = item.child(entry);
    if (entry.key == "path") {
      rule.path = TRY(value.text());
    } else if (entry.key == "db") {
      rule.databases = TRY(value.texts());
    } else {
      return item.reader.at(entry.line, value.key, "is unknown; an item has 'path' and 'db'");
    }
  }
  if (!rule.path.starts_with('/')) return item.wrong("an item needs a 'path' that begins with a slash");
  const size_t variable = rule.path.find(kScopeVariable), after = variable + kScopeVariable.size();
  const bool has_variable = variable != std::string::npos;
  if (has_variable && (rule.path[variable - 1] != '/' || rule.path.find('*') < variable ||
                       (after < rule.path.size() && rule.path[after] != '/') ||
                       rule.path.find(kScopeVariable, after) != std::string::npos)) {
    return item.wrong("{name} is one whole segment of the path, before any '*', as in /tenants/{name}/*");
  }
  if (rule.databases.empty()) return item.wrong("an item needs 'db', with the name of a database or a list of them");
  for (const std::string& name : rule.databases) {
    if (name.empty() || name.starts_with('/') || name.contains('*'))
      return item.wrong("'db' has names as 'litefs status' shows them, and no globs");
    if (!has_variable && name.contains(kScopeVariable)) return item.wrong("its 'path' has no {name}");
  }
  return rule;
}

}  // namespace

Status parser::proxy_address(const KeyValue& value, HostPort& address) {
  const std::string text = TRY(value.text());
  if (text.empty()) return {};
  address = TRY(value.located(text.starts_with("http://") ? parse_http_url(text) : parse_listen_address(text)));
  return address.port == 0 ? value.wrong_key("needs a port other than 0") : Status();
}

Status parser::proxy_target(const KeyValue& value, HostPort& address) {
  if (!TRY(value.text()).starts_with(kUnixScheme)) return proxy_address(value, address);
  address = TRY(value.parsed(parse_application_address));
  return {};
}

Status parser::address_ranges(const KeyValue& value, std::vector<AddressRange>& ranges) {
  for (const KeyValue& item : value.items()) ranges.push_back(TRY(item.parsed(AddressRange::parse)));
  return {};
}

Status parser::nonempty_texts(const KeyValue& value, std::vector<std::string>& items) {
  items = TRY(value.texts());
  std::erase(items, "");
  return {};
}

Status parser::scope_rules(const KeyValue& value, std::vector<ScopeRule>& rules) {
  if (!value.is_list()) return value.wrong_key("is a list, whose items begin with '- path: PATTERN'");
  for (const KeyValue& item : value.items()) rules.push_back(TRY(read_scope_rule(item)));
  return {};
}

Status finish_proxy_keys(const ValueReader& reader, Options& options) {
  const auto wrong = [&](const char* key, const std::string& why) { return reader.wrong_in_section(key, why); };
  ProxyOptions& proxy = options.proxy;
  // As in LiteFS an empty target turns the proxy off.
  if (proxy.listen.port != 0 && !reader.has("proxy.target")) {
    return as_missing(wrong("proxy.target", "is missing; it says where the application listens, as localhost:8081"));
  }
  if (!proxy.is_wanted()) return {};
  if (proxy.listen.port == 0)
    return as_missing(wrong("proxy.addr", "is missing; it says where the proxy listens, as :8080"));
  if (proxy.listen == options.listen) return wrong("proxy.addr", "is http.addr; the proxy needs a port of its own");
  const auto is_here = [](const std::string& host) {
    return host.empty() || host == "localhost" || host == "127.0.0.1" || host == "0.0.0.0";
  };
  if (proxy.target == proxy.listen ||
      (proxy.target.port == proxy.listen.port && is_here(proxy.target.host) && is_here(proxy.listen.host))) {
    return wrong("proxy.target", "is the proxy itself; the application needs a port of its own");
  }
  if (!reader.has("proxy.standby")) proxy.standby = has_primary_command(options);
  if (proxy.databases.empty() && !proxy.standby) {
    return as_missing(wrong("proxy.db", "is missing; it names the databases for which reads wait, as app.db or \"*\""));
  }
  for (std::string& name : proxy.databases) {
    if (name.starts_with(options.fuse_dir + "/")) name.erase(0, options.fuse_dir.size() + 1);
    if (name.starts_with("./")) name.erase(0, 2);
    if (name.starts_with('/')) return wrong("proxy.db", name + " is not in fuse.dir; give its name there, as app.db");
  }
  return {};
}

}  // namespace litefs
