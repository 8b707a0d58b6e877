#include "tools/cli/commands/init_config.h"

#include <algorithm>
#include <sstream>
#include <vector>

#include "base/file_choice.h"
#include "base/text.h"

namespace litefs {
namespace {

constexpr const char* kInitBackupSection =
    R"(# Uploads every transaction, so that 'litefs restore' can bring back any moment.
# Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
# backup:
#   url: s3://BUCKET/PREFIX           # or file:///PATH
#   key-file: /etc/litefs-backup.key  # from 'litefs secret new FILE'; keep a copy elsewhere

)";

// In double quotes, and safe from the replacing of variables.
std::string init_yaml_string(const std::string& text) {
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    quoted.append(c == '$' ? 2 : 1, c);
  }
  return quoted + "\"";
}

std::string init_yaml_list(const std::vector<std::string>& items) {
  std::string text;
  for (const std::string& item : items) text += (text.empty() ? "" : ", ") + init_yaml_string(item);
  return "[" + text + "]";
}

std::string init_application_text(const InitPlan& plan, const InitNode& node) {
  std::string text =
      plan.is_everywhere ? "\n# A replica commits its transactions at the primary.\nreplica-writes: forward\n" : "";
  if (plan.command.empty()) return text;
  const ptrdiff_t index = &node - plan.nodes.data();
  const HostPort target = plan.address_for(plan.target, plan.is_everywhere ? index : 0);
  std::string line = plan.is_everywhere && plan.is_local() ? "env PORT=" + std::to_string(target.port) : "";
  for (const std::string& word : plan.command) line += (line.empty() ? "" : " ") + shell_word(word);
  return text + "\n# The application runs on " +
         (plan.is_everywhere ? "every node" : "the primary alone, and moves with it") +
         ".\nexec:\n  - cmd: " + init_yaml_string(line) + (plan.is_everywhere ? "" : "\n    if-primary: true") +
         "\n    restart: always\n\n" + "# Clients connect to addr, on any node. The application listens at target.\n" +
         "proxy:\n  addr: " + init_yaml_string(plan.address_for(plan.listen, index).text()) +
         "\n  target: " + init_yaml_string(target.text()) + (plan.is_everywhere ? "\n  db: \"*\"" : "") +
         "\n  primary-redirect-timeout: 30s\n" +
         (plan.balancers.empty() ? "" : "  balancers: " + init_yaml_list(plan.balancers) + "\n") +
         (plan.health_path.empty() ? "" : "\napplication:\n  health-url: " + init_yaml_string(plan.health_path) + "\n");
}

std::string init_files_text(const InitPlan& plan, const InitNode& node) {
  if (plan.directories.empty()) return "";
  const std::vector<std::string> own = plan.directories_of(node);
  std::vector<std::string> excluded = plan.excluded;
  for (std::string& pattern : excluded) {
    for (size_t i = 0; i < own.size(); ++i) {
      if (is_inside(pattern, plan.directories[i])) pattern.replace(0, plan.directories[i].size(), own[i]);
    }
  }
  // Each node has its own configuration, and the secret must not go into the backup.
  const auto has_config = [&](const std::string& directory) { return is_inside(node.directory, directory); };
  for (const InitNode& each : std::ranges::any_of(own, has_config) ? plan.nodes : std::vector<InitNode>()) {
    const bool is_shared = plan.layout == InitLayout::kOneNode || std::ranges::find(own, each.directory) != own.end();
    excluded.push_back(literal_pattern(each.directory) + (is_shared ? "/" + plan.stem() + ".*" : ""));
  }
  const auto has_credential = [&](const std::string& directory) { return is_inside(plan.top, directory); };
  if (plan.is_everywhere && std::ranges::any_of(own, has_credential))
    excluded.push_back(literal_pattern(plan.top + "/" + kInitCredentialName));
  std::string serve = "# The databases are found here.\nserve:\n  dir: " + init_yaml_string(own.front()) + "\n";
  if (!plan.no_databases.empty())
    serve += "  # These are copied as files, as their program does not use WAL mode.\n  exclude: " +
             init_yaml_list(plan.no_databases) + "\n";
  return (plan.has_app_dir ? serve + "\n" : "") +
         "# These files are replicated and backed up with the databases.\nfiles:\n  dir: " + init_yaml_list(own) +
         "\n  exclude: " + init_yaml_list(excluded) + "\n\n";
}

std::string init_cluster_text(const InitPlan& plan, const InitNode& node) {
  if (plan.layout == InitLayout::kOneNode) return "lease:\n  type: static\n  candidate: true\n";
  const auto url_of = [](const HostPort& address) { return init_yaml_string("http://" + address.text()); };
  std::ostringstream text;
  if (plan.joins) {
    text << "# A read replica, which asks the peers for the primary.\nlease:\n  type: raft\n  candidate: false\n";
  } else {
    text << (plan.first_data == kAnyFirstData
                 ? "# The cluster begins with the databases that its nodes bring.\n"
                 : "# The cluster begins with the databases of the node that first-data names.\n")
         << "# That happens only once: machines that later start without their volumes wait.\n"
         << "cluster:\n  id: " << init_yaml_string(hex16(plan.cluster_id))
         << "\n  first-data: " << init_yaml_string(plan.first_data) << "\n\n";
    text << (plan.is_pair() ? "# Two nodes are no majority when one fails, so the bucket says which one leads.\n" : "")
         << "lease:\n  type: " << (plan.is_pair() ? "bucket" : "raft")
         << "\n  hostname: " << init_yaml_string(node.name) << "\n  advertise-url: " << url_of(node.address) << "\n";
  }
  if (plan.is_pair()) return text.str();
  if (!node.region.empty()) text << "  region: " << init_yaml_string(node.region) << "\n";
  if (!plan.home_region.empty()) text << "  home-region: " << init_yaml_string(plan.home_region) << "\n";
  text << "  raft:\n    peers:\n";
  for (const HostPort& voter : plan.voters) text << "      - " << url_of(voter) << "\n";
  return text.str();
}

}  // namespace

std::string init_config_text(const InitPlan& plan, const InitNode& node) {
  const HostPort listen{plan.layout == InitLayout::kOneMachine ? node.address.host : "", node.address.port};
  std::ostringstream text;
  // /litefs is the default of `litefs mount`, and without the key `doctor` checks for no mount.
  if (!plan.serves || (plan.may_mount && plan.is_local())) {
    text << "# Only for 'litefs mount': applications then open their databases here.\n"
         << "fuse:\n  dir: " << init_yaml_string(plan.mount_dir(node)) << "\n\n";
  }
  if (plan.has_user_key() && !plan.user.name.empty() && plan.user.name != "root") {
    text << "# Root mounts. The node and the application then run as this user.\n"
         << "user: " << init_yaml_string(plan.user.name + ":" + plan.user.group) << "\n\n";
  }
  text << init_files_text(plan, node)
       << (plan.serves && !plan.has_app_dir ? "# Applications open their databases in the subdirectory db.\n" : "")
       << "data:\n  dir: " << init_yaml_string(plan.data_dir(node)) << "\n\n"
       << "http:\n  addr: " << init_yaml_string(listen.text()) << "\n\n"
       << "# The port speaks only TLS. Whoever has this secret can read and replace every database.\n"
       << "security:\n  secret-file: "
       << init_yaml_string((plan.is_local() || plan.joins ? node.directory : "/etc") + "/" + plan.secret_name())
       << "\n\n";
  if (!plan.backup_url.empty()) {
    text << "backup:\n  url: " << init_yaml_string(plan.backup_url) << "\n  restore-if-empty: true\n";
    for (const auto& [key, value] : plan.backup_keys) text << "  " << key << ": " << init_yaml_string(value) << "\n";
    text << "\n";
  } else if (!plan.joins) {
    text << kInitBackupSection;
  }
  return text.str() + init_cluster_text(plan, node) + init_application_text(plan, node);
}

}  // namespace litefs
