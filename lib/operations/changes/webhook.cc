#include "operations/changes/webhook.h"

#include "backup/store/aws_settings.h"
#include "base/text.h"
#include "env/net/http_pool.h"

namespace litefs::following {
namespace {

constexpr std::chrono::seconds kPostPauseMax{30};
// A timeout may have had another cause than the request's size, so requests grow again after so many successes.
constexpr size_t kSuccessesToGrow = 100;

class Poster {
 public:
  Poster(std::shared_ptr<HttpPool> pool, HttpPool::Request request, BatchLimit limit, const Patience& patience,
         ReportWebhook report)
      : pool_(std::move(pool)),
        request_(std::move(request)),
        limit_(limit),
        patience_(patience),
        report_(std::move(report)) {}

  Status operator()(Batch rest) {
    for (Retries retries(patience_, kPostPauseMax); !rest.lines.empty();) {
      const BatchLimit size = next_size(rest.lines);
      const Status posted = post(rest, size);
      if (!posted.ok() || successes_ == 0) report_(!posted.ok());
      if (posted.ok()) {
        rest.lines.remove_prefix(size.bytes);
        rest.events_before += size.events;
        retries.note_success();
        if (++successes_ % kSuccessesToGrow == 0) events_max_ = std::min(2 * events_max_, limit_.events);
        continue;
      }
      const ErrorCode code = posted.error().code();
      if (code == ErrorCode::kInvalid) return posted.error();
      successes_ = 0;
      if (code == ErrorCode::kNoSpace || code == ErrorCode::kTimedOut) events_max_ = (size.events + 1) / 2;
      TRY(retries.pause_after(posted.error()));
    }
    return {};
  }

 private:
  // At least one event.
  BatchLimit next_size(std::string_view lines) const {
    BatchLimit size{0, 0};
    for (; size.events < events_max_ && size.bytes < lines.size(); ++size.events) {
      const size_t end = lines.find('\n', size.bytes) + 1;
      if (size.events > 0 && end > limit_.bytes) break;
      size.bytes = end;
    }
    return size;
  }

  // kNoSpace: the request is too large for the server. kTimedOut also if a proxy before the server says so.
  Status post(const Batch& batch, BatchLimit size) const {
    std::string body = "[" + std::string(batch.lines.substr(0, size.bytes));
    std::replace(body.begin(), body.end(), '\n', ',');
    body.back() = ']';
    HttpPool::Request request = request_;
    request.body = as_bytes(body);
    request.headers.push_back("Litefs-Events: " + std::to_string(batch.events_before + 1) + "-" +
                              std::to_string(batch.events_before + size.events) + "/" +
                              std::to_string(batch.events_in_all));
    const Result<HttpPool::Answer> answer = pool_->send(request);
    if (!answer.ok()) return answer.error().with_context("the webhook fails");
    const long status = answer.value().status;
    if (status / 100 == 2) return {};
    const std::string message = "the webhook answers with the status " + std::to_string(status);
    if (status != 413) return Error(status == 504 ? ErrorCode::kTimedOut : ErrorCode::kUnavailable, message);
    if (size.events > 1) return Error(ErrorCode::kNoSpace, message);
    return Error(ErrorCode::kInvalid,
                 message + " to a single event; let it take " + std::to_string(body.size()) + " bytes");
  }

  const std::shared_ptr<HttpPool> pool_;
  const HttpPool::Request request_;
  const BatchLimit limit_;
  const Patience& patience_;
  const ReportWebhook report_;
  size_t events_max_ = limit_.events;
  size_t successes_ = 0;  // in a row
};

}  // namespace

Result<Delivery::Receiver> webhook(const std::string& url, std::chrono::milliseconds timeout, BatchLimit limit,
                                   const Patience& patience, const ReportWebhook& report) {
  const auto files = posix_file_system();
  const auto clock = system_clock();
  const auto random = system_random();
  const BackupEnvironment environment{*files, *clock, *random, system_runtime(), Log(null_log_sink()), ""};
  HttpPool::Request request{.method = "POST",
                            .url = url,
                            .headers = {"Content-Type: application/json"},
                            .limits = {timeout.count(), std::chrono::ceil<std::chrono::seconds>(timeout).count()}};
  choose_proxy(environment, request);
  const std::string token = without_blanks(first_variable(environment, {"LITEFS_POST_TOKEN"}));
  if (std::any_of(token.begin(), token.end(), [](char c) { return c < ' ' || c > '~'; }))
    return Error(ErrorCode::kInvalid, "LITEFS_POST_TOKEN must be one line of ASCII text");
  if (!token.empty())
    request.headers.push_back((token.contains(' ') ? "Authorization: " : "Authorization: Bearer ") + token);
  const std::shared_ptr<HttpPool> pool = TRY(curl_http_pool(first_variable(environment, {"SSL_CERT_FILE"})));
  return Delivery::Receiver(Poster(pool, request, limit, patience, report));
}

}  // namespace litefs::following
