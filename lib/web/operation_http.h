// How a typed operation (operations.h) travels over HTTP, for both the client and the server.
//
// The request's fields are the query: op::Promote{.force = true} becomes "POST /local/promote?force=true". An answer
// that is a string is the body, a record is JSON, and Pieces are a chunked body. On the local socket an error keeps its
// code and cause (answers.h).
//
// Thread rule: serve() and send_pieces() on the web loop's thread; the rest on any thread.
#pragma once

#include <chrono>
#include <concepts>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/text.h"
#include "http/exchange.h"
#include "json/fields.h"
#include "web/answers.h"
#include "web/operations.h"

namespace litefs {
class WebThreads;
}

namespace litefs::op {

// Each returns nothing if the parameter can be left out.
std::optional<std::string> parameter_text(const std::string& value);
std::optional<std::string> parameter_text(bool value);
std::optional<std::string> parameter_text(std::chrono::milliseconds value);
std::optional<std::string> parameter_text(TxId value);
std::optional<std::string> parameter_text(const StatusView& value);
template <class T>
std::optional<std::string> parameter_text(const std::optional<T>& value) {
  return value ? std::optional(parameter_text(*value).value_or("")) : std::nullopt;
}

Status parse_parameter(const std::string& text, std::string& value);
Status parse_parameter(const std::string& text, bool& value);
Status parse_parameter(const std::string& text, std::chrono::milliseconds& value);
Status parse_parameter(const std::string& text, TxId& value);
Status parse_parameter(const std::string& text, StatusView& value);
template <class T>
Status parse_parameter(const std::string& text, std::optional<T>& value) {
  return parse_parameter(text, value.emplace());
}

// Puts the value in the place of {key} if the path has that, and otherwise appends it to the query.
void add_parameter(std::string& target, const std::string& key, const std::string& value);

template <class Op>
std::string target_of(const Op& request, std::string_view path = Op::kPath) {
  std::string target(path);
  describe(request, [&](const char* key, const auto& value) {
    if (const std::optional<std::string> text = parameter_text(value)) add_parameter(target, key, *text);
  });
  return target;
}

// An error names the first wrong parameter.
template <class Op>
Result<Op> read_request(const RequestHead& head) {
  Op request;
  Status read;
  describe(request, [&](const char* key, auto& value) {
    const std::optional<std::string> text = head.query(key);
    if (!text || !read.ok()) return;
    if (const Status parsed = parse_parameter(*text, value); !parsed.ok()) read = parsed.error().with_context(key);
  });
  TRY(read);
  return request;
}

template <class Answer>
Result<Answer> read_answer(const std::string& body) {
  if constexpr (std::same_as<Answer, std::string>) {
    return body;
  } else {
    return fields::read<Answer>(TRY(parse_answer(body)));
  }
}

// Reads the pieces on workers, and sends them as fast as the client takes them.
void send_pieces(WebThreads& threads, const HttpExchangePtr& exchange, const char* content_type, Pieces pieces);

// Reads the request, passes it to `run`, and sends the answer. An error is for the caller to send.
template <class Op>
Status serve(WebThreads& threads, const HttpExchangePtr& exchange, const std::function<Status(const Call<Op>&)>& run) {
  using Answer = Op::Answer;
  Call<Op> call{TRY(read_request<Op>(exchange->request())), nullptr};
  const char* type = kText;
  if constexpr (requires { call.request.content_type(); }) type = call.request.content_type();
  WebThreads* const workers = &threads;
  call.reply = [=](Result<Answer> answer) {
    if (!answer.ok()) return respond_error(*exchange, answer.error());
    exchange->add_header("Cache-Control", "no-store");
    if constexpr (std::same_as<Answer, Pieces>) {
      send_pieces(*workers, exchange, type, std::move(answer).value());
    } else if constexpr (std::same_as<Answer, std::string>) {
      exchange->respond(200, type, answer.value());
    } else {
      exchange->respond(200, kJson, fields::to_json(answer.value()));
    }
  };
  exchange->on_gone([is_abandoned = call.is_abandoned] { *is_abandoned = true; });
  return run(call);
}

}  // namespace litefs::op
