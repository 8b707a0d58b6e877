// What the handlers of the API and its clients share: parameters, answers and errors.
// Thread rule: a function that takes an exchange on the web loop's thread; the others on any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"
#include "http/exchange.h"
#include "json/json.h"

namespace litefs {

inline constexpr const char* kJsonType = "application/json";

// The parameter as `parse` reads it; nothing where it is not given. The error names the parameter.
template <class Value>
Result<std::optional<Value>> parameter(HttpExchange& exchange, const std::string& name,
                                       Result<Value> (*parse)(const std::string&)) {
  const std::optional<std::string> text = exchange.request().query(name);
  if (!text) return std::optional<Value>();
  Result<Value> value = parse(*text);
  if (!value.ok()) return value.error().with_context(name);
  return std::optional<Value>(std::move(value).value());
}

Result<uint64_t> parse_count(const std::string& text);
// "TXID" or "TXID/CHECKSUM", of up to 16 hex digits each. What is not given is 0.
Result<Position> parse_txid_or_position(const std::string& text);
// A shell's pattern that is cheap to match.
Result<std::string> parse_pattern(const std::string& text);

// Reads a node's JSON answer, or one line of it. kCorrupt: it is no JSON.
Result<Json> parse_answer(std::string_view text);
// As LiteFS writes ids.
std::string capital_hex16(uint64_t id);

inline bool is_on_local_socket(const HttpExchange& exchange) { return !exchange.identity().local_user.empty(); }

// Answers with the error's sentence, and the status that stands for its code. Several codes share a status, so on the
// local socket a header also names the code and the cause: "Litefs-Error: no space; not-kept".
void respond_error(HttpExchange& exchange, const Error& error);
inline constexpr const char* kErrorHeader = "Litefs-Error";
// The client's side of that. Returns nothing if the header names no code.
std::optional<Error> read_error(std::string_view header, std::string body);

inline Error node_is_stopping() { return Error(ErrorCode::kUnavailable, "this node is stopping"); }
Error too_many(const std::string& what);
// In LiteFS's words.
inline Error database_not_found() { return Error(ErrorCode::kNotFound, "database not found"); }

}  // namespace litefs
