#include "operations/verify.h"

#include "db/state/paths.h"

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
  const auto go_on = [&] { return context.check_interrupted(); };
  TRY(context.node.is_remote() ? context.node.receive(op::Verify{name}, take_lines, go_on)
                               : context.node.receive(op::VerifyLocally{name}, take_lines, go_on));
  return has_ended ? Status()
                   : Error(ErrorCode::kUnavailable, "the node ended the verification before it was complete");
}

}  // namespace litefs
