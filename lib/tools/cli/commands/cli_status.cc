#include "tools/cli/commands/cli_status.h"

#include "node/status/status_view.h"

namespace litefs {

Result<int> status_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("status takes one name or pattern");
  StatusView view{.json = call.has("json")};
  view.page = TRY(call.count("page", 0));
  if (!call.words().empty()) view.pattern = call.words()[0];
  NodeClient node = TRY(call.node());
  const NodeClient::Report report = TRY(node.status(view));
  call.show(report.text);
  return report.is_starting ? kExitStarting : 0;
}

}  // namespace litefs
