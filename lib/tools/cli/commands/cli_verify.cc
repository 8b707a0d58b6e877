#include "tools/cli/commands/cli_verify.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/text.h"
#include "base/text_table.h"
#include "base/unit_text.h"
#include "db/state/paths.h"
#include "json/json.h"
#include "node/admin/local_requests.h"

namespace litefs {
namespace {

// Takes the node's lines as they come.
class VerifyReport {
 public:
  explicit VerifyReport(CliCall& call)
      : call_(call), progress_(std::in_place, call.err(), call.streams().err_is_terminal, "verifying") {}

  Status take(ByteView bytes) {
    pending_.append(bytes.begin(), bytes.end());
    for (size_t end = pending_.find('\n'); end != std::string::npos; end = pending_.find('\n')) {
      TRY(take_line(pending_.substr(0, end)));
      pending_.erase(0, end + 1);
    }
    return {};
  }

  // Answers the exit code.
  Result<int> finish() {
    progress_.reset();
    if (!call_.has("json")) call_.out() << found_ << std::flush;
    if (!has_ended_) return Error(ErrorCode::kUnavailable, "the node ended the verification before it was complete");
    if (call_.has("json")) {
      call_.out() << R"({"ok":)" << (is_ok_ ? "true" : "false") << R"(,"databases":[)" << found_ << "]}\n";
    } else if (found_.empty()) {
      call_.out() << "there are no databases\n";
    }
    return is_ok_ ? 0 : kExitFailure;
  }

 private:
  Status take_line(const std::string& line) {
    const Json members = TRY(parse_answer(line));
    if (members["end"].is_true()) {
      has_ended_ = true;
    } else if (members["name"].text().empty()) {
      if (progress_) progress_->update(members["bytes"].number(), members["total_bytes"].number());
    } else {
      is_ok_ = is_ok_ && members["ok"].is_true();
      found_ += call_.has("json") ? (found_.empty() ? "" : ",") + line : text_of(members) + outside_change_of(members);
    }
    return {};
  }

  static std::string text_of(const Json& database) {
    const std::string name = printable(database["name"].text()) + ": ";
    if (database["ok"].is_true()) {
      return name + "ok, " + size_text(database["checked_bytes"].number()) + ", at " + database["position"].text() +
             "\n";
    }
    std::string text;
    if (!database["error"].text().empty()) text = name + "not verified: " + printable(database["error"].text()) + "\n";
    if (database["damage"].text().empty()) return text;
    return text + name + "damaged: " + database["damage"].text() + "\n" +
           (database["role"].text() == "replica"
                ? "  this replica repairs it as soon as it reaches the primary\n"
                : "  this primary repairs it from its change log or from a replica; run 'litefs verify' again\n"
                  "  if the damage stays, run 'litefs restore -into-cluster' or 'litefs import'\n");
  }

  static std::string outside_change_of(const Json& database) {
    const std::string before = printable(database["changed_outside_after"].text());
    if (before.empty()) return "";
    return printable(database["name"].text()) + ": its file was changed past the node after " + before +
           ", and the difference became a transaction\n"
           "  if it was damage, 'litefs kept list' on a replica shows the state before; or import a backup\n";
  }

  CliCall& call_;
  std::optional<Progress> progress_;
  std::string pending_;  // a line that has not arrived whole
  std::string found_;    // is shown when the progress bar has gone
  bool is_ok_ = true;
  bool has_ended_ = false;
};

Status verify_over_http(const std::string& name, const std::function<Status(ByteView)>& take, CommandContext& context) {
  BlockingHttp http({.check = [&] { return context.check_interrupted(); }});
  TRY(context.node.call(http, "POST", "/verify?name=" + percent_encode(name)));
  for (;;) {
    const ByteView part = TRY(http.read());
    if (part.empty()) return {};
    TRY(take(part));
  }
}

}  // namespace

Result<int> verify_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("verify takes at most one database's name");
  const std::string name = call.words().empty() ? "" : call.words()[0];
  if (!call.words().empty()) TRY(check_database_name(name));
  NodeClient node = TRY(call.node());
  const std::unique_ptr<Signals> signals = TRY(Signals::create());
  CommandContext context{.err = call.err(), .signals = *signals, .node = node};
  VerifyReport report(call);
  const auto take = [&](ByteView bytes) -> Status {
    TRY(context.check_interrupted());
    return report.take(bytes);
  };
  const Status received = node.is_remote()
                              ? verify_over_http(name, take, context)
                              : node.receive(verify_request(name), take, [&] { return context.check_interrupted(); });
  signals->release();
  if (!received.ok()) return received.error();
  return report.finish();
}

}  // namespace litefs
