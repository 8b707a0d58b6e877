// Finds the databases that a response tells of, so that it waits for no others (docs/reference/commits.md).
//
// The application names them in a header, or proxy.scopes does by the request's path. In any doubt there are no names,
// and the response waits for all databases. Thread rule: plain functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "config/proxy_options.h"
#include "http/message.h"

namespace litefs {

inline constexpr const char* kDatabasesHeader = "Litefs-Databases";

// The names in the response's header, or else those of the first rule that matches. None if they are too many.
std::vector<std::string> named_databases(const std::vector<ScopeRule>& rules, const RequestHead& request,
                                         const HttpHeaders& response);

}  // namespace litefs
