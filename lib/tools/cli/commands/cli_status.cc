#include "tools/cli/commands/cli_status.h"

#include <algorithm>
#include <string>

#include "base/text_table.h"
#include "base/time_text.h"
#include "db/apply/lost_state.h"
#include "node/status/status_view.h"

namespace litefs {
namespace {

// Empty: the node has none, or this command cannot read its directory.
std::string lost_states_text(const NodeClient& node) {
  if (node.is_remote()) return "";
  const Result<LostStates> lost = list_lost_states(*posix_file_system(), node.data_dir());
  if (!lost.ok() || lost.value().entries.empty()) return "";
  const auto& entries = lost.value().entries;
  const LostState& last =
      std::ranges::max_element(entries, {}, [](const auto& entry) { return entry.state.kept_wall_ms; })->state;
  return "\nwrites to " + printable(last.database) + " were set aside at " + rfc3339_text(last.kept_wall_ms) +
         ", and are not in the database; 'litefs lost' lists " +
         (entries.size() == 1 ? "that state\n" : std::to_string(entries.size()) + " such states\n");
}

}  // namespace

Result<int> status_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("status takes one name or pattern");
  StatusView view{.json = call.has("json")};
  view.page = TRY(call.count("page", 0));
  if (!call.words().empty()) view.pattern = call.words()[0];
  NodeClient node = TRY(call.node());
  const NodeClient::Report report = TRY(node.status(view));
  call.show(view.json ? report.text : report.text + lost_states_text(node));
  return report.is_starting ? kExitStarting : 0;
}

}  // namespace litefs
