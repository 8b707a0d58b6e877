#include "web/answers.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/error_cause.h"
#include "base/glob.h"
#include "base/text.h"

namespace litefs {
namespace {

// The causes by which a command decides.
constexpr std::pair<ErrorCause, std::string_view> kCauseNames[] = {{ErrorCause::kBrokenDatabase, "broken-database"},
                                                                   {ErrorCause::kNotKept, "not-kept"}};

int http_status_of(ErrorCode code) {
  switch (code) {
    case ErrorCode::kInvalid: return 400;
    case ErrorCode::kNotFound: return 404;
    case ErrorCode::kDiverged: return 409;
    case ErrorCode::kUnsupported: return 501;
    case ErrorCode::kBusy:
    case ErrorCode::kReadOnly:
    case ErrorCode::kUnavailable:
    case ErrorCode::kCancelled: return 503;
    case ErrorCode::kTimedOut: return 504;
    case ErrorCode::kNoSpace: return 507;
    default: return 500;
  }
}

}  // namespace

Result<uint64_t> parse_count(const std::string& text) {
  uint64_t count = 0;
  if (read_number(text, 10, count)) return count;
  return Error(ErrorCode::kInvalid, "'" + text + "' is no number of 0 or more");
}

Result<Position> parse_txid_or_position(const std::string& text) {
  Position position;
  const size_t slash = text.find('/');
  if (read_number(text.substr(0, slash), 16, position.txid.value) &&
      (slash == std::string::npos || read_number(text.substr(slash + 1), 16, position.checksum.value))) {
    return position;
  }
  return Error(ErrorCode::kInvalid, "'" + text + "' is not TXID or TXID/CHECKSUM, in hex");
}

Result<std::string> parse_pattern(const std::string& text) {
  if (text.size() <= DatabaseFilter::kGlobBytesMax) return text;
  return Error(ErrorCode::kInvalid, "has over " + std::to_string(DatabaseFilter::kGlobBytesMax) + " characters");
}

Result<Json> parse_answer(std::string_view text) {
  if (std::optional<Json> json = Json::parse_written(text)) return *std::move(json);
  return Error(ErrorCode::kCorrupt, "the answer is no JSON: is that the port of a node (http.addr)?");
}

std::string capital_hex16(uint64_t id) {
  std::string text = hex16(id);
  for (char& digit : text) digit = digit >= 'a' ? static_cast<char>(digit - 'a' + 'A') : digit;
  return text;
}

void respond_error(HttpExchange& exchange, const Error& error) {
  if (is_on_local_socket(exchange)) {
    std::string header = error_code_name(error.code());
    for (const auto& [cause, name] : kCauseNames) {
      if (cause == error.cause()) header.append("; ").append(name);
    }
    exchange.add_header(kErrorHeader, header);
  }
  exchange.respond_line(http_status_of(error.code()), error.message());
}

std::optional<Error> read_error(std::string_view header, std::string body) {
  const std::vector<std::string_view> names = split_list(header, ';');
  if (body.ends_with('\n')) body.pop_back();
  std::ranges::replace(body, '\n', ' ');
  for (int number = 0; !names.empty() && number <= static_cast<int>(kErrorCodeLast); ++number) {
    const auto code = static_cast<ErrorCode>(number);
    if (names.front() != error_code_name(code)) continue;
    for (const auto& [cause, name] : kCauseNames) {
      if (names.back() == name) return Error(code, body, cause);
    }
    return Error(code, body);
  }
  return std::nullopt;
}

Error too_many(const std::string& what) {
  return Error(ErrorCode::kBusy, "too many " + what + " are under way; try again later");
}

}  // namespace litefs
