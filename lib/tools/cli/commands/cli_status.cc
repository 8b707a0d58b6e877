#include "tools/cli/commands/cli_status.h"

#include <algorithm>
#include <string>

#include "base/text_table.h"
#include "base/time_text.h"
#include "db/kept/lost_state.h"
#include "node/incidents/timeline_file.h"
#include "node/status/situation.h"
#include "node/status/situation_text.h"
#include "node/status/status_view.h"

namespace litefs {
namespace {

constexpr int kExitOutage = 4;

// Empty: the node has none, or this command cannot read its directory.
std::string lost_states_text(const NodeClient& node) {
  if (node.is_remote()) return "";
  const Result<LostStates> lost = list_lost_states(*posix_file_system(), node.data_dir());
  if (!lost.ok() || lost.value().entries.empty()) return "";
  const auto& entries = lost.value().entries;
  const LostState& last =
      std::ranges::max_element(entries, {}, [](const auto& entry) { return entry.state.kept_wall_ms; })->state;
  return "\nwrites to " + printable(last.database) + " were set aside at " + rfc3339_text(last.kept_wall_ms) +
         ", and are not in the database; 'litefs kept list' lists " +
         (entries.size() == 1 ? "that state\n" : std::to_string(entries.size()) + " such states\n");
}

// What a node that does not answer has recorded. It often tells why.
Result<Situation> stored_situation(const NodeClient& node) {
  if (node.is_remote()) return Situation();
  const std::unique_ptr<FileSystem> files = posix_file_system();
  Situation situation{.timeline = TRY(TimelineFile(*files, node.data_dir()).load()).since(0)};
  for (TimelineEvent& event : situation.timeline) event.lasts = false;
  return situation;
}

}  // namespace

Result<int> status_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("status takes one name or pattern");
  StatusView view{.json = call.has("json")};
  view.page = TRY(call.count("page", 0));
  if (!call.words().empty()) view.pattern = call.words()[0];
  NodeClient node = TRY(call.node());
  const bool shows_timeline = call.has("timeline") && !view.json;
  const Result<NodeClient::Report> answer = node.status(shows_timeline ? NodeClient::no_databases() : view);
  const int64_t now_ms = system_clock()->wall_ms();
  const size_t events_max = shows_timeline ? SIZE_MAX : kLastEventsMax;
  if (!answer.ok()) {
    const bool is_gone = answer.error().code() == ErrorCode::kNotFound && !view.json;
    if (const Result<Situation> stored = is_gone ? stored_situation(node) : Situation(); stored.ok())
      call.show(applications_text(stored.value(), now_ms) + timeline_text(stored.value(), events_max, now_ms));
    return answer.error();
  }
  const NodeClient::Report& report = answer.value();
  if (shows_timeline) {
    const Situation situation = read_situation(TRY(parse_answer(report.text)));
    call.show(timeline_text(situation, events_max, now_ms));
    return 0;
  }
  call.show(view.json ? report.text : report.text + lost_states_text(node));
  if (report.text.starts_with(kOutageHeading) && !report.is_starting) return kExitOutage;
  return report.is_starting ? kExitStarting : 0;
}

}  // namespace litefs
