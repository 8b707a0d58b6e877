#include "tools/cli/commands/init_neighbours.h"

#include <unistd.h>

#include <algorithm>

#include "base/text.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr size_t kApplicationNameBytesMax = 32;

bool has_port(const LoadedConfig& config, uint16_t port) {
  const Options& options = config.options;
  return port != 0 &&
         (port == options.listen.port || port == options.proxy.listen.port || port == options.proxy.target.port);
}

}  // namespace

Result<Neighbours> plan_name(CliCall& call, InitPlan& plan) {
  Neighbours found;
  if (!call.has("name")) return found;
  const std::string& name = plan.name = call.value("name");
  const auto is_plain = [](char c) { return is_alphanumeric_or(c, "-_"); };
  if (name.empty() || name.size() > kApplicationNameBytesMax || !std::ranges::all_of(name, is_plain))
    return call.wrong_value("-name has up to 32 letters, digits, '-' and '_'");
  if (name == "app" || name == "serve" || name == "mount")
    return call.wrong_value("-name: litefs-" + name + ".service is another unit's name");
  for (const std::string& file : TRY(posix_file_system()->list("/etc"))) {
    if (!file.starts_with("litefs") || !file.ends_with(".yml") || file == plan.config_name()) continue;
    Result<LoadedConfig> config =
        load_config({.path = "/etc/" + file, .serves = true, .ignores_security_errors = true});
    if (!config.ok()) return config.error().with_context("cannot tell which ports another application has");
    found.configs.push_back(std::move(config).value());
  }
  const auto first_free = [&](uint16_t port) {
    const auto has_it = [&](const LoadedConfig& config) { return has_port(config, port); };
    while (std::ranges::any_of(found.configs, has_it) || port == plan.target.port) ++port;
    return port;
  };
  found.node_port = first_free(kInitPort);
  if (!call.has("listen")) plan.listen.port = first_free(plan.listen.port);
  return found;
}

Status Neighbours::check(CliCall& call, const InitPlan& plan) const {
  std::vector<uint16_t> ports = {plan.nodes.front().address.port};
  if (!plan.command.empty()) ports.insert(ports.end(), {plan.listen.port, plan.target.port});
  for (const LoadedConfig& config : configs) {
    const auto shared = [&](const std::string& what) {
      return call.wrong_value(config.path + " has " + what + " too");
    };
    for (const uint16_t port : ports) {
      if (has_port(config, port)) return shared("the port " + std::to_string(port));
    }
    for (const FilesOptions::Directory& theirs : config.options.program.files.directories) {
      const auto overlaps = [&](const std::string& own) {
        return is_inside(own, theirs.path) || is_inside(theirs.path, own);
      };
      if (std::ranges::any_of(plan.directories, overlaps)) return shared("files in " + theirs.path);
    }
    if (!plan.backup_url.empty() && plan.backup_url == config.options.backup.url) return shared("that backup's URL");
  }
  return {};
}

std::string neighbours_text(const InitPlan& plan) {
  if (plan.is_local() || access(("/etc/" + plan.secret_name()).c_str(), F_OK) != 0) return "";
  return "\nWARNING: this machine has /etc/" + plan.secret_name() +
         " already, which these files would replace.\nFor a further application, run init again with another -name.\n";
}

}  // namespace litefs
