#include "web/importer.h"

namespace litefs {
namespace {

// Whether the message of an import finds fault with the file or the name, so that trying again is of no use.
bool blames_request(const std::string& text) {
  const auto has = [&](const char* part) { return text.find(part) != std::string::npos; };
  if (!text.starts_with("the upload"))
    return has("there is no directory") || has("and no directory for") || has("is a directory");
  return has(" is empty") || has(" is not a SQLite database") || has(" is damaged") || has("malformed") ||
         has("unsupported file format") || has("no such collation") || has("unknown function");
}

}  // namespace

Error import_failure(std::string message, const ImportJob& job) {
  for (size_t at = message.find(job.file); at != std::string::npos; at = message.find(job.file)) {
    message.replace(at, job.file.size(), "the upload");
  }
  return Error(blames_request(message) ? ErrorCode::kInvalid : ErrorCode::kIo, message);
}

}  // namespace litefs
