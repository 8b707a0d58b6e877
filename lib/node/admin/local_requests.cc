#include "node/admin/local_requests.h"

#include <algorithm>

#include "base/error_cause.h"

namespace litefs {
namespace {

// In the order of LocalRequest::Kind.
constexpr std::string_view kVerbs[] = {"",         "import ", "export ",   "delete ", "promote ", "handoff ",
                                       "cluster ", "verify ", "position ", "keeps ",  "app "};
constexpr std::string_view kVersion = "1 ";
constexpr const char* kImportReplacesIt = "; an import has to delete it first";
constexpr const char* kForceIt = "; 'litefs delete --force' deletes it for good";

std::string request_line(LocalRequest::Kind kind, const std::string& argument) {
  return std::string(kVerbs[static_cast<size_t>(kind)]) + std::string(kVersion) + argument + "\n";
}

}  // namespace

Result<LocalRequest> parse_local_request(std::string_view line) {
  while (!line.empty() && (line.back() == '\n' || line.back() == '\r')) line.remove_suffix(1);
  LocalRequest request;
  const auto verb =
      std::find_if(kVerbs + 1, std::end(kVerbs), [&](std::string_view one) { return line.starts_with(one); });
  if (verb == std::end(kVerbs)) {
    request.argument = line;
    return request;
  }
  request.kind = static_cast<LocalRequest::Kind>(verb - kVerbs);
  line.remove_prefix(verb->size());
  if (!line.starts_with(kVersion)) {
    return Error(ErrorCode::kUnsupported,
                 "the running node and this program are of versions that "
                 "do not go together; restart the node");
  }
  line.remove_prefix(kVersion.size());
  request.argument = line;
  return request;
}

std::string import_request(const std::string& name) { return request_line(LocalRequest::Kind::kImport, name); }
std::string position_request(const std::string& name) { return request_line(LocalRequest::Kind::kPosition, name); }
std::string export_request(const std::string& name) { return request_line(LocalRequest::Kind::kExport, name); }
std::string verify_request(const std::string& name) { return request_line(LocalRequest::Kind::kVerify, name); }
std::string delete_request(const std::string& name) { return request_line(LocalRequest::Kind::kDelete, name); }
std::string keeps_request(const std::string& name) { return request_line(LocalRequest::Kind::kKeeps, name); }
std::string handoff_request(const std::string& node) { return request_line(LocalRequest::Kind::kHandoff, node); }
std::string app_request(const std::string& action) { return request_line(LocalRequest::Kind::kApp, action); }
std::string cluster_request(const std::string& words) { return request_line(LocalRequest::Kind::kCluster, words); }
std::string promote_request(bool force) { return request_line(LocalRequest::Kind::kPromote, force ? kForce : ""); }

std::string local_error(const Error& error) {
  std::string text = error.message();
  std::replace(text.begin(), text.end(), '\n', ' ');
  return kLocalError + text + "\n";
}

std::string local_refusal(const Error& error) { return local_error(error) + error_code_name(error.code()) + "\n"; }

std::optional<ErrorCode> error_code_named(std::string_view name) {
  for (int code = 0; code <= static_cast<int>(kErrorCodeLast); ++code) {
    if (name == error_code_name(static_cast<ErrorCode>(code))) return static_cast<ErrorCode>(code);
  }
  return std::nullopt;
}

Error parse_local_error(const std::string& line) {
  const std::string text = line.substr(0, line.find('\n')).erase(0, std::string_view(kLocalError).size());
  // Earlier releases know this refusal by its text with two dashes. Users get the flag as the help writes it.
  if (text.ends_with(kForceIt))
    return {ErrorCode::kNoSpace, std::string(text).erase(text.rfind("--"), 1), ErrorCause::kNotKept};
  const std::string rest = line.substr(std::min(line.size(), std::string_view(kLocalError).size() + text.size() + 1));
  return {error_code_named(rest.substr(0, rest.find('\n'))).value_or(ErrorCode::kInvalid), text,
          text.ends_with(kImportReplacesIt) ? ErrorCause::kBrokenDatabase : ErrorCause::kNone};
}

Error as_broken_database(const Error& error) {
  return {error.code(), error.message() + kImportReplacesIt, ErrorCause::kBrokenDatabase};
}

Error not_kept_error(const std::string& name, const Error& why) {
  return {why.code(), "'" + name + "' is not deleted, as its last state cannot be kept: " + why.message() + kForceIt};
}

}  // namespace litefs
