#include "web/verify_api.h"

#include "node/admin/export_session.h"
#include "node/node.h"
#include "node/status/node_role.h"
#include "node/verify_work.h"
#include "web/answers.h"

namespace litefs {

Status VerifyApi::begin(const HttpExchangePtr& exchange) {
  const std::string name = exchange->request().query("name").value_or("");
  if (!name.empty()) TRY(check_database_name(name));
  if (node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  if (!running_.expired()) return Error(ErrorCode::kBusy, "another verification is under way; try again later");
  const auto work = std::make_shared<VerifyWork>(node_.store(), node_.catalog(), name);
  running_ = work;
  send_next(exchange, work);
  return {};
}

void VerifyApi::send_next(const HttpExchangePtr& exchange, const std::shared_ptr<VerifyWork>& work) {
  const auto send = [=, this](const Result<Bytes>& line) {
    if (exchange->is_over()) return;
    if (!line.ok()) return exchange->has_begun() ? exchange->abort() : respond_error(*exchange, line.error());
    if (!exchange->has_begun()) {
      exchange->begin({200, {{{"Content-Type", "application/x-ndjson"}}}});
      exchange->on_drained([=, this] { send_next(exchange, work); });
    }
    if (!line.value().empty()) return exchange->write(line.value());
    running_.reset();
    exchange->end();
  };
  threads_.work([this, work] { return next_line(*work); }, send);
}

// VerifyWork limits how long a database may be busy.
Result<Bytes> VerifyApi::next_line(VerifyWork& work) {
  for (;;) {
    Result<Bytes> line = work.next();
    if (line.ok() || line.error().code() != ErrorCode::kBusy || threads_.is_stopping()) return line;
    node_.environment().runtime.sleep_for(std::chrono::milliseconds(ExportSession::kRetryMs));
  }
}

}  // namespace litefs
