#include "fuse/cli_status.h"

#include "node/status_view.h"

namespace litefs {

Result<int> status_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("status takes one name or pattern");
  StatusView view{.json = call.has("json")};
  view.page = TRY(call.count("page", 0));
  if (!call.words().empty()) view.pattern = call.words()[0];
  Result<std::string> reply = NodeClient(TRY(call.data_dir())).ask(status_request(view));
  if (!reply.ok() && reply.error().code() == ErrorCode::kInvalid) return reply.error().with_context("the node answers");
  std::string text = TRY(reply);
  const bool starting = text.starts_with(kStatusStarting);
  if (starting) text.erase(0, std::string(kStatusStarting).size());
  call.out() << text;
  return starting ? kExitStarting : 0;
}

}  // namespace litefs
