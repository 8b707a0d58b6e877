#include "web/operation_http.h"

#include <memory>

#include "config/values.h"
#include "web/web_threads.h"

namespace litefs::op {
namespace {

// Lives in its exchange's callback, and so until the response ends or the client leaves.
class PieceSender : public std::enable_shared_from_this<PieceSender> {
 public:
  PieceSender(WebThreads& threads, HttpExchangePtr exchange, const char* content_type, Pieces pieces)
      : threads_(threads), exchange_(std::move(exchange)), content_type_(content_type), pieces_(std::move(pieces)) {}

  void read_next() {
    if (is_reading_ || exchange_->is_over() || exchange_->queued_bytes() > kQueueBytesMax) return;
    is_reading_ = true;
    threads_.work(pieces_.next, [self = shared_from_this()](Result<Bytes> piece) { self->send(std::move(piece)); });
  }

 private:
  static constexpr size_t kQueueBytesMax = 2U << 20U;

  void send(Result<Bytes> piece) {
    is_reading_ = false;
    if (exchange_->is_over()) return;
    if (retries_.should_retry(piece)) return retry_->start(PieceRetries::kPause.count());
    if (!piece.ok()) return fail(piece.error());
    if (!exchange_->has_begun()) exchange_->begin({200, {{{"Content-Type", content_type_}}}});
    if (piece.value().empty()) return exchange_->end();
    const auto bytes = std::make_shared<const Bytes>(std::move(piece).value());
    exchange_->write(bytes, *bytes);
    read_next();
  }

  void fail(const Error& error) {
    if (!exchange_->has_begun()) return respond_error(*exchange_, error);
    if (pieces_.failure == nullptr) return exchange_->abort();
    exchange_->write(pieces_.failure(error));
    exchange_->end();
  }

  WebThreads& threads_;
  const HttpExchangePtr exchange_;
  const char* const content_type_;
  const Pieces pieces_;
  const std::unique_ptr<Timer> retry_ = threads_.loop().timer([this] { read_next(); });
  PieceRetries retries_;
  bool is_reading_ = false;
};

}  // namespace

std::optional<std::string> parameter_text(const std::string& value) {
  return value.empty() ? std::nullopt : std::optional(value);
}
std::optional<std::string> parameter_text(bool value) { return parameter_text(std::string(value ? "true" : "")); }
std::optional<std::string> parameter_text(std::chrono::milliseconds value) {
  return std::to_string(value.count()) + "ms";
}
std::optional<std::string> parameter_text(TxId value) { return hex16(value.value); }
std::optional<std::string> parameter_text(const StatusView& value) { return status_request(value); }

Status parse_parameter(const std::string& text, std::string& value) {
  value = text;
  return {};
}

Status parse_parameter(const std::string& text, bool& value) {
  value = TRY(parse_bool(text));
  return {};
}

Status parse_parameter(const std::string& text, std::chrono::milliseconds& value) {
  value = std::chrono::milliseconds(TRY(parse_duration_ms(text)));
  return {};
}

Status parse_parameter(const std::string& text, TxId& value) {
  value = TRY(parse_txid_or_position(text)).txid;
  return {};
}

Status parse_parameter(const std::string& text, StatusView& value) {
  const std::optional<StatusView> view = parse_status_request(text);
  if (!view) return Error(ErrorCode::kInvalid, "is not 'text' or 'json', then a page and a pattern");
  TRY(parse_pattern(view->pattern));
  value = *view;
  return {};
}

void add_parameter(std::string& target, const std::string& key, const std::string& value) {
  if (const size_t at = target.find("{" + key + "}"); at != std::string::npos) {
    target.replace(at, key.size() + 2, percent_encode(value));
  } else {
    target.append(target.contains('?') ? "&" : "?").append(key).append("=").append(percent_encode(value));
  }
}

void send_pieces(WebThreads& threads, const HttpExchangePtr& exchange, const char* content_type, Pieces pieces) {
  // A user may suspend an export in the shell, and resume it later.
  constexpr int64_t kLocalStallMs = 3'600'000;
  if (is_on_local_socket(*exchange)) exchange->allow_stall(kLocalStallMs);
  const auto sender = std::make_shared<PieceSender>(threads, exchange, content_type, std::move(pieces));
  exchange->on_drained([sender] { sender->read_next(); });
  sender->read_next();
}

}  // namespace litefs::op
