#include "proxy/response_scope.h"

#include <algorithm>
#include <optional>

#include "proxy/rewrite.h"

namespace litefs {
namespace {

// Each name has a round of its own, so for more of them one round about all databases is cheaper.
constexpr size_t kNamesMax = 16;

// Applications differ in how they resolve dots, doubled and escaped slashes, and parameters. Such a path could reach
// another tenant than the rule names.
bool is_ambiguous(const RequestHead& request, const std::string& path) {
  const bool has_escaped_slash = std::ranges::count(path, '/') != std::ranges::count(request.raw_path(), '/');
  return has_escaped_slash || path.contains("/.") || path.contains("//") ||
         path.find_first_of(std::string_view("\\;%\0", 4)) != std::string::npos;
}

// What the pattern's variable stands for; empty if it has none. Nothing: the path does not match.
std::optional<std::string_view> match(std::string_view pattern, std::string_view path) {
  const size_t begin = pattern.find(kScopeVariable);
  if (begin == std::string_view::npos) return matches_stars(pattern, path) ? std::optional("") : std::nullopt;
  if (!path.starts_with(pattern.substr(0, begin))) return std::nullopt;
  const size_t end = std::min(path.find('/', begin), path.size());
  if (end == begin || !matches_stars(pattern.substr(begin + kScopeVariable.size()), path.substr(end)))
    return std::nullopt;
  return path.substr(begin, end - begin);
}

std::vector<std::string> names_by_path(const std::vector<ScopeRule>& rules, const RequestHead& request) {
  const std::string path = rules.empty() ? "" : request.path();
  if (rules.empty() || is_ambiguous(request, path)) return {};
  for (const ScopeRule& rule : rules) {
    const std::optional<std::string_view> segment = match(rule.path, path);
    if (!segment) continue;
    std::vector<std::string> names = rule.databases;
    for (std::string& name : names) {
      for (size_t at = 0; (at = name.find(kScopeVariable, at)) != std::string::npos; at += segment->size())
        name.replace(at, kScopeVariable.size(), *segment);
    }
    return names;
  }
  return {};
}

}  // namespace

std::vector<std::string> named_databases(const std::vector<ScopeRule>& rules, const RequestHead& request,
                                         const HttpHeaders& response) {
  std::vector<std::string> names;
  for (const HttpHeader& header : response.all) {
    if (!equal_but_for_case(header.name, kDatabasesHeader)) continue;
    for (const std::string_view name : split_list(header.value, ',')) names.push_back(percent_decode(name));
  }
  if (!response.find(kDatabasesHeader)) names = names_by_path(rules, request);
  if (names.size() > kNamesMax) names.clear();
  return names;
}

}  // namespace litefs
