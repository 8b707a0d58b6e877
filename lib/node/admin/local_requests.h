// What programs of this machine ask a running node through its local socket (kStatusSocketName in
// the data directory, for the node's own user alone).
//
// A program sends one line and ends its direction; the node answers and closes:
//
//   text, json       its status, rendered (status.h)
//   import 1 NAME    whether an application here may replace the database NAME now. "ok" and a line
//                    end; if the node has a mount, also the path of NAME there and a line end; if it serves plain
//                    files, kPlainPath, the file's path and a line end
//   position 1 NAME  "ok", a line end and TXID/CHECKSUM, when all that is committed in NAME has been captured
//   delete 1 NAME    the deletion of NAME. "ok" and a line end when it is done; where the node has a mount also NAME's
//                    path there and a line end, for the program to unlink it
//   keeps 1 NAME     "ok" and a line end, unless a deletion of NAME could not keep its last state
//   promote 1 HOW    this node becomes the primary; HOW is "" or "force". "ok", a line end and a sentence when it is
//   handoff 1 NODE   another node becomes the primary; answered likewise
//   app 1 ACTION     stop, start or restart of the application; answered likewise
//   cluster 1 WORDS  "list", "list json", or what RoleRequests::change_cluster() takes; answered likewise
//   export 1 NAME    a copy of NAME. "ok", a line end, then export_stream.h's frames
//   verify 1 NAME    a check of NAME's pages, or of all databases'. "ok", a line end, then verify_work.h's lines
//
// or one line that begins with "error: " and says why not. A second line has the name of the error's code; earlier
// releases neither send nor read it. The number is the version of the request and its answer; a node that does not know
// it says so in such a line. NAME goes on to the line's end. Thread rule: plain values.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace litefs {

// A request is one short line; more is not read.
inline constexpr size_t kLocalRequestBytesMax = 1024;
inline constexpr const char* kLocalOk = "ok\n";
inline constexpr const char* kLocalError = "error: ";
inline constexpr const char* kPlainPath = "plain ";
inline constexpr const char* kForce = "force";

struct LocalRequest {
  enum class Kind {
    kStatus,
    kImport,
    kExport,
    kDelete,
    kPromote,
    kHandoff,
    kCluster,
    kVerify,
    kPosition,
    kKeeps,
    kApp
  };
  Kind kind = Kind::kStatus;
  std::string argument;  // kStatus: the whole line; else what follows the version
};

// kUnsupported: another version of a request that is known.
Result<LocalRequest> parse_local_request(std::string_view line);

std::string import_request(const std::string& name);
std::string position_request(const std::string& name);
std::string export_request(const std::string& name);
std::string verify_request(const std::string& name);
std::string delete_request(const std::string& name);
std::string keeps_request(const std::string& name);
std::string promote_request(bool force);
std::string handoff_request(const std::string& node);
std::string app_request(const std::string& action);
std::string cluster_request(const std::string& words);
// One line.
std::string local_error(const Error& error);
// That line, and the one with the code.
std::string local_refusal(const Error& error);
// Without the second line the code is kInvalid.
Error parse_local_error(const std::string& line);
// The reverse of error_code_name().
std::optional<ErrorCode> error_code_named(std::string_view name);
// Makes it the error of an import whose database cannot be opened. The import goes on by deleting the database.
Error as_broken_database(const Error& error);
// The refusal of keeps_request(). A node of an earlier release answers it with another error.
Error not_kept_error(const std::string& name, const Error& why);

}  // namespace litefs
