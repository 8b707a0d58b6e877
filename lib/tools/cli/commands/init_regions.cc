#include "tools/cli/commands/init_regions.h"

#include <algorithm>
#include <cstdlib>
#include <vector>

#include "base/region.h"
#include "base/text.h"
#include "base/text_table.h"
#include "config/security_keys.h"
#include "tls/replica_credential.h"

namespace litefs {
namespace {

Status check_init_region(CliCall& call, const std::string& name) {
  if (is_region_name(name)) return {};
  return call.wrong_value("'" + printable(name) + "' is no region, which is " + kRegionNameRule);
}

ptrdiff_t voters_in(const InitPlan& plan, const std::string& region) {
  return std::ranges::count(plan.nodes, region, &InitNode::region);
}

Status plan_join(CliCall& call, InitPlan& plan) {
  for (const std::string flag : {"home", "first-data", "backup"}) {
    if (call.has(flag)) return call.wrong("-" + flag + " is for the voters, and does not go with -join");
  }
  if (call.has("region")) TRY(check_init_region(call, call.value("region")));
  // In a trial the kernel chooses the port, so that any number of replicas fit.
  const HostPort address = plan.is_local() ? HostPort{plan.voters.front().host, 0} : HostPort{"", kInitPort};
  plan.nodes = {{.directory = plan.top, .address = address, .region = call.value("region")}};
  return {};
}

// The read replica of the printed line takes the ports behind the voters'.
Status check_trial_ports(CliCall& call, const InitPlan& plan) {
  if (plan.target.is_unix()) return call.wrong_value("in a trial each node's application needs a port as its -target");
  const int last = static_cast<int>(plan.nodes.size());
  if (std::abs(plan.listen.port - plan.target.port) > last &&
      std::max(plan.listen.port, plan.target.port) + last <= UINT16_MAX)
    return {};
  return call.wrong_value("in a trial each node takes the next port, so -listen and -target each need " +
                          std::to_string(last + 1) + " ports of their own");
}

}  // namespace

Result<std::string> take_region(CliCall& call, std::string& host) {
  const size_t at = host.find('@');
  if (at == std::string::npos) return std::string();
  std::string region = host.substr(at + 1);
  TRY(check_init_region(call, region));
  host.resize(at);
  return region;
}

Status plan_regions(CliCall& call, InitPlan& plan) {
  const bool has_regions = voters_in(plan, "") == 0;
  plan.is_everywhere = plan.joins || has_regions || call.has("everywhere") || (!plan.serves && !plan.command.empty());
  if (plan.is_everywhere && plan.is_pair())
    return call.wrong(
        "with two machines the application runs on the primary alone; regions and -everywhere need three");
  if (plan.joins) return plan_join(call, plan);
  if (call.has("region")) return call.wrong("-region goes with -join; name a voter as HOST@REGION");
  if (!has_regions && voters_in(plan, "") != std::ssize(plan.nodes))
    return call.wrong("name every host as HOST@REGION, or none");
  plan.home_region = call.has("home") ? call.value("home") : plan.nodes.front().region;
  if (call.has("home") && (!has_regions || voters_in(plan, plan.home_region) == 0))
    return call.wrong_value("-home names the region of one of the hosts, which are given as HOST@REGION");
  return plan.is_everywhere && plan.is_local() ? check_trial_ports(call, plan) : Status();
}

Result<std::string> credential_to_join() {
  SecurityOptions security;
  TRY(take_secret_variable(secret_in_environment(), security));
  if (security.secrets.empty() || !is_replica_credential(security.secrets.front())) {
    return Error(ErrorCode::kInvalid,
                 "-join needs a read replica's credential in LITEFS_SECRET, and not the cluster's secret; "
                 "'litefs secret replica' on a voter prints it");
  }
  std::string text;
  for (const std::string& credential : security.secrets) text += credential + "\n";
  return text;
}

std::string join_command(const InitPlan& plan) {
  const std::string directory = plan.is_local() ? plan.top + "/replica" : "/etc";
  std::vector<std::string> words = {"litefs", "init", "-join", plan.serves ? "-serve" : "-mount", "-dir", directory};
  if (!plan.name.empty()) words.insert(words.end(), {"-name", plan.name});
  for (const std::string& balancer : plan.balancers) words.insert(words.end(), {"-balancer", balancer});
  for (const HostPort& voter : plan.voters) words.push_back(voter.text());
  const std::vector<std::string> own = plan.directories_of({.directory = directory});
  for (size_t i = 0; i < own.size(); ++i)
    words.insert(words.end(), {i == 0 && plan.has_app_dir ? "-app-dir" : "-files", own[i]});
  for (const std::string& pattern : plan.excluded) words.insert(words.end(), {"-exclude", pattern});
  if (!plan.command.empty()) {
    const ptrdiff_t index = std::ssize(plan.nodes);
    words.insert(words.end(), {"-listen", plan.address_for(plan.listen, index).text(), "-target",
                               plan.address_for(plan.target, index).text(), "--"});
    words.insert(words.end(), plan.command.begin(), plan.command.end());
  }
  const std::string credential = (plan.is_local() ? plan.top + "/" : "") + kInitCredentialName;
  std::string line = "LITEFS_SECRET=$(cat " + shell_word(credential) + ")";
  for (const std::string& word : words) line += " " + shell_word(word);
  return line + " && litefs " + (plan.serves ? "serve" : "mount") + " -config " +
         shell_word(directory + "/" + plan.config_name());
}

std::string regions_text(const InitPlan& plan) {
  std::string text;
  if (!plan.home_region.empty()) {
    const bool has_majority = 2 * voters_in(plan, plan.home_region) > std::ssize(plan.nodes);
    const auto needed = std::ranges::find_if(
        plan.nodes, [&](const InitNode& node) { return 2 * voters_in(plan, node.region) >= std::ssize(plan.nodes); });
    text = "\nThe primary's home is " + plan.home_region + ", where a write waits for " +
           (has_majority ? "no other region.\n" : "another region.\n") +
           (needed == plan.nodes.end()
                ? "Writes go on after the loss of any one region.\n"
                : "Writes stop while " + needed->region + " is lost, as the other voters are no majority.\n");
  }
  if (!plan.command.empty() && !plan.directories.empty()) {
    text +=
        "\nFiles change only on the primary. A GET that changes one elsewhere runs again there, or fails.\n"
        "But a change late in a long response, or through a mapping, is undone: list such paths in\n"
        "proxy.always-forward.\n";
  }
  return text + "\nAdd a read replica" + (plan.is_local() ? "" : ", with the same line on any machine or in an image") +
         ":\n  " + join_command(plan) + "\nIts region is FLY_REGION, or -region NAME. It needs only " + plan.top + "/" +
         kInitCredentialName + ",\nwhich lets it read and write, but neither vote nor administer.\n" +
         (plan.has_unit() ? "With -user USER, init -join also writes a unit for systemd.\n" : "");
}

}  // namespace litefs
