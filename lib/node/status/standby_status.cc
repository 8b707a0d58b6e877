#include "node/status/standby_status.h"

#include <algorithm>

namespace litefs {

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

}  // namespace litefs
