#include "node/status/standby_status.h"

#include <algorithm>
#include <array>

#include "node/status/timeline_event.h"

namespace litefs {
namespace {

constexpr std::array<const char*, 5> kGuardStageNames = {"absent", "waiting", "starting", "running", "healthy"};

}  // namespace

std::string StandbyStatus::flaw_beside(const StandbyStatus& primary) const {
  if (stage == GuardStage::kAbsent) return "nothing waits there to start the application, as its guard does not run";
  if (!installation) return "";
  std::string flaws = installation->obstacle;
  if (!flaws.empty() || !primary.installation) return flaws;
  const auto add = [&](const std::string& flaw) { flaws.append(flaws.empty() ? "" : "; ").append(flaw); };
  for (const Installation::Part& wanted : primary.installation->parts) {
    const auto own = std::ranges::find(installation->parts, wanted.role, &Installation::Part::role);
    if (own == installation->parts.end()) {
      add("it lacks " + wanted.name);
    } else if (own->digest != wanted.digest && own->digest != 0 && wanted.digest != 0) {
      add("it has another version of " + own->name);
    }
  }
  for (const std::string& name : primary.installation->variables) {
    if (!installation->variables.empty() && std::ranges::count(installation->variables, name) == 0)
      add("its unit lacks the variable " + name);
  }
  if (installation->is_target_taken && installation->machine != primary.installation->machine)
    add("another program listens at its proxy.target");
  return flaws;
}

void write_standby(JsonWriter& json, const std::optional<StandbyStatus>& standby) {
  if (!standby) return void(json.null());
  json.begin_object().key("stage").value(kGuardStageNames[static_cast<size_t>(standby->stage)]).key("installation");
  if (!standby->installation) return void(json.null().end_object());
  const Installation& installation = *standby->installation;
  json.begin_object().key("machine").value(hex16(installation.machine)).key("obstacle").value(installation.obstacle);
  json.key("is_target_taken").value(installation.is_target_taken).key("variables").begin_array();
  for (const std::string& name : installation.variables) json.value(name);
  json.end_array().key("parts").begin_array();
  for (const Installation::Part& part : installation.parts) {
    json.begin_object().key("role").value(part.role).key("name").value(part.name);
    json.key("digest").value(hex16(part.digest)).end_object();
  }
  json.end_array().end_object().end_object();
}

std::optional<StandbyStatus> read_standby(const Json& json) {
  const auto* const stage = std::ranges::find(kGuardStageNames, json["stage"].text());
  if (stage == kGuardStageNames.end()) return std::nullopt;
  StandbyStatus standby{.stage = static_cast<GuardStage>(stage - kGuardStageNames.begin())};
  const Json told = json["installation"], variables = told["variables"], parts = told["parts"];
  if (!told.is_object()) return standby;
  standby.installation = {.machine = read_hex_id(told["machine"]),
                          .obstacle = read_short_text(told["obstacle"]),
                          .is_target_taken = told["is_target_taken"].is_true()};
  for (size_t i = 0; i < std::min(variables.size(), Installation::kVariablesMax); ++i)
    standby.installation->variables.push_back(read_short_text(variables.at(i)));
  for (size_t i = 0; i < std::min(parts.size(), Installation::kPartsMax); ++i) {
    const Json part = parts.at(i);
    standby.installation->parts.push_back(
        {read_short_text(part["role"]), read_short_text(part["name"]), read_hex_id(part["digest"])});
  }
  return standby;
}

}  // namespace litefs
