#include "operations/verify.h"

#include "base/text.h"
#include "db/state/paths.h"
#include "node/admin/local_requests.h"

namespace litefs {
namespace {

VerifiedDatabase verified_of(const Json& members, const std::string& line) {
  return {.name = members["name"].text(),
          .is_ok = members["ok"].is_true(),
          .is_replica = members["role"].text() == "replica",
          .position = members["position"].text(),
          .checked_bytes = members["checked_bytes"].number(),
          .damage = members["damage"].text(),
          .error = members["error"].text(),
          .changed_outside_after = members["changed_outside_after"].text(),
          .json = line};
}

Status receive_verification(const std::string& name, const std::function<Status(ByteView)>& take,
                            OperationContext& context) {
  const auto go_on = [&] { return context.check_interrupted(); };
  if (!context.node.is_remote()) return context.node.receive(verify_request(name), take, go_on);
  BlockingHttp http({.check = go_on});
  TRY(context.node.call(http, "POST", "/verify?name=" + percent_encode(name)));
  for (;;) {
    const ByteView part = TRY(http.read());
    if (part.empty()) return {};
    TRY(take(part));
  }
}

}  // namespace

Status verify_databases(const std::string& name, OperationContext& context,
                        const std::function<void(const VerifiedDatabase&)>& take) {
  if (!name.empty()) TRY(check_database_name(name));
  WorkStep step(context, "verifying");
  std::string pending;  // a line that has not arrived whole
  bool has_ended = false;
  const auto take_lines = [&](ByteView bytes) -> Status {
    TRY(context.check_interrupted());
    pending.append(bytes.begin(), bytes.end());
    for (size_t end = pending.find('\n'); end != std::string::npos; end = pending.find('\n')) {
      const std::string line = pending.substr(0, end);
      pending.erase(0, end + 1);
      const Json members = TRY(parse_answer(line));
      if (members["end"].is_true()) {
        has_ended = true;
      } else if (members["name"].text().empty()) {
        step.update(members["bytes"].number(), members["total_bytes"].number());
      } else {
        take(verified_of(members, line));
      }
    }
    return {};
  };
  TRY(receive_verification(name, take_lines, context));
  return has_ended ? Status()
                   : Error(ErrorCode::kUnavailable, "the node ended the verification before it was complete");
}

}  // namespace litefs
