// What the handlers of the API share: reading parameters, and answering. Thread rule: the web loop's thread.
#pragma once

#include "base/types.h"
#include "http/exchange.h"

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

// Answers with the error's sentence, and the status that stands for its code.
void respond_error(HttpExchange& exchange, const Error& error);
Error too_many(const std::string& what);
// In LiteFS's words.
inline Error database_not_found() { return Error(ErrorCode::kNotFound, "database not found"); }

}  // namespace litefs
