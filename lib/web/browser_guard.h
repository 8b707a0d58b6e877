// Tells the requests that a web page has made its visitor's browser send from those of programs
// (docs/reference/http-api.md, "Who may ask"). Thread rule: any thread.
#pragma once

#include "base/result.h"
#include "config/options.h"
#include "http/message.h"

namespace litefs {

// kInvalid: another site's page may have sent the request.
Status check_not_from_page(const HttpHeaders& headers, const Options& options);

}  // namespace litefs
