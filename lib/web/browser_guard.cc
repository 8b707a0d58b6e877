#include "web/browser_guard.h"

#include <algorithm>

#include "env/process.h"

namespace litefs {
namespace {

// Whether no stranger's name server decides where this host is.
bool is_own_host(std::string_view host, const Options& options) {
  if (host.starts_with('[')) return true;
  host = host.substr(0, host.find(':'));
  if (host.find_first_not_of("0123456789.") == std::string_view::npos) return true;
  const std::vector<std::string> names{"localhost", options.hostname, machine_hostname(), options.listen.host,
                                       options.primary.host};
  return std::any_of(names.begin(), names.end(),
                     [&](const std::string& name) { return equal_but_for_case(name, host); });
}

// Over plain HTTP a browser sends no Sec-Fetch headers. It always sends Accept-Language, as do Node.js's fetch(), along
// with Sec-Fetch-Mode, and Apple's libraries, which do not run on a node's machine. Some browsers let a page change
// User-Agent.
bool is_plain_browser(const HttpHeaders& headers, const Options& options) {
  if (headers.find("Accept-Language") == nullptr || headers.find("Sec-Fetch-Mode") != nullptr) return false;
  return options.http_control == HttpControl::kLocal || headers.get("User-Agent").starts_with("Mozilla/");
}

}  // namespace

Status check_not_from_page(const HttpHeaders& headers, const Options& options) {
  const std::string_view site = headers.get("Sec-Fetch-Site");
  if (headers.find("Origin") != nullptr || site == "cross-site" || site == "same-site") {
    return Error(ErrorCode::kInvalid, "a web page may not ask for this");
  }
  // DNS rebinding: a page whose name has been pointed at this node counts as the node's own.
  const bool may_be_page = site.empty() ? is_plain_browser(headers, options) : site != "none";
  if (!may_be_page || is_own_host(headers.get("Host"), options)) return {};
  return Error(ErrorCode::kInvalid, "a browser may ask for this only by the node's address or its own host name");
}

}  // namespace litefs
