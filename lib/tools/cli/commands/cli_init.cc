#include "tools/cli/commands/cli_init.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <sstream>

#include "base/json_writer.h"
#include "base/text.h"
#include "base/text_table.h"
#include "config/options.h"
#include "env/clock.h"
#include "env/descriptor.h"
#include "env/process.h"
#include "node/status/loss.h"
#include "tls/replica_credential.h"
#include "tls/secret.h"
#include "tools/cli/commands/init_application.h"
#include "tools/cli/commands/init_backup.h"
#include "tools/cli/commands/init_config.h"
#include "tools/cli/commands/init_neighbours.h"
#include "tools/cli/commands/init_plan.h"
#include "tools/cli/commands/init_regions.h"
#include "tools/daemon/cli_config.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/program_file.h"

namespace litefs {
namespace {

constexpr size_t kInitHostsMin = 3;  // for raft
constexpr size_t kInitHostsMax = 9;  // as lease.raft.peers

// RFC 1123, with the underscores that container names have.
bool is_dns_name(const std::string& host) {
  constexpr size_t kNameBytesMax = 253, kLabelBytesMax = 63;
  const auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; };
  std::istringstream labels(host);
  bool is_number = true;  // of the last label
  for (std::string label; std::getline(labels, label, '.');) {
    if (label.empty() || label.size() > kLabelBytesMax || label.front() == '-' || label.back() == '-') return false;
    if (!std::all_of(label.begin(), label.end(), is_plain)) return false;
    is_number = label.find_first_not_of("0123456789") == std::string::npos;
  }
  return !is_number && host.size() <= kNameBytesMax;
}

// An address in its usual spelling; empty for anything else.
std::string as_ip_address(const std::string& host) {
  const int family = host.contains(':') ? AF_INET6 : AF_INET;
  in6_addr bytes{};
  char text[INET6_ADDRSTRLEN];
  return inet_pton(family, host.c_str(), &bytes) == 1 && inet_ntop(family, &bytes, text, sizeof text) ? text : "";
}

bool is_loopback_host(const std::string& host) {
  return host == "::1" || (host.starts_with("127.") && !as_ip_address(host).empty());
}

// Port 0: the word has none.
Result<HostPort> parse_init_host(CliCall& call, const std::string& word) {
  const bool has_port = word.contains(':') && !word.ends_with(']');
  Result<HostPort> parsed = parse_http_url("http://" + word + (has_port ? "" : ":1"));
  const std::string what = "'" + printable(word) + "' is not ";
  if (!parsed.ok() || word.ends_with('/'))
    return call.wrong_value(what + "HOST or HOST:PORT, as db1, 10.0.0.1:20202 or [fd00::1]");
  HostPort address{parsed.value().host, has_port ? parsed.value().port : uint16_t{0}};
  address.host = lower_case(address.host);
  // The name may stand for two addresses, and a node listens on one.
  if (address.host == "localhost") address.host = "127.0.0.1";
  const std::string number = as_ip_address(address.host);
  if (number.empty() && !is_dns_name(address.host)) return call.wrong_value(what + "a host's name or address");
  if (number == "0.0.0.0" || number == "::")
    return call.wrong_value(what + "an address at which a node can be reached");
  if (!number.empty()) address.host = number;
  return address;
}

// Hosts may stand behind "--", too, unless something else there or before points to a program.
std::vector<std::string> init_application(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const auto is_host = [](const std::string& word) {
    return parse_http_url("http://" + word + ":1").ok() || parse_http_url("http://" + word).ok();
  };
  const auto first = words.end() - static_cast<ptrdiff_t>(call.words_behind_dashes());
  const size_t before = words.size() - call.words_behind_dashes();
  const bool has_application = call.has("target") || call.has("app-dir") || call.has("files");
  const bool may_be_hosts = before < 2 && words.size() >= kInitHostsMin && !has_application;
  const auto is_plain_host = [&](const std::string& word) {
    return word[0] != '-' && !word.contains('/') && is_host(word);
  };
  if (first == words.end() ||
      (may_be_hosts && !names_program(*first) && std::all_of(first, words.end(), is_plain_host)))
    return {};
  return {first, words.end()};
}

Status plan_application(CliCall& call, InitPlan& plan) {
  plan.command = init_application(call);
  for (const std::string flag : {"listen", "target", "balancer", "health"}) {
    if (call.has(flag) && plan.command.empty()) return call.wrong("-" + flag + " is for an application behind '--'");
  }
  plan.balancers = call.values("balancer");
  for (const std::string& balancer : plan.balancers) {
    if (const Result<AddressRange> range = AddressRange::parse(balancer); !range.ok())
      return call.wrong_value("-balancer: " + printable(range.error().message()));
  }
  plan.health_path = call.value("health");
  if (call.has("health") && !plan.health_path.starts_with('/'))
    return call.wrong_value("-health is a path, such as /up");
  for (const auto& [flag, address] : {std::pair("listen", &plan.listen), std::pair("target", &plan.target)}) {
    if (!call.has(flag)) continue;
    const std::string text = call.value(flag);
    const auto parse = address == &plan.target ? parse_application_address : parse_listen_address;
    const Result<HostPort> parsed = parse(text.contains(':') ? text : address->host + ":" + text);
    if (!parsed.ok()) return call.wrong_value(std::string("-") + flag + ": " + parsed.error().message());
    *address = parsed.value();
  }
  return {};
}

Status plan_files(CliCall& call, InitPlan& plan) {
  plan.has_app_dir = call.has("app-dir");
  plan.directories = call.values("files");
  if (plan.has_app_dir) plan.directories.insert(plan.directories.begin(), call.value("app-dir"));
  for (std::string& directory : plan.directories) {
    if (directory.empty()) return call.wrong_value("-app-dir and -files name directories");
    directory = absolute_path(directory);
  }
  plan.excluded = call.values("exclude");
  if (plan.directories.empty() && !plan.excluded.empty()) return call.wrong("-exclude goes with -app-dir or -files");
  if (plan.has_app_dir) plan.command = with_absolute_program(plan.command);
  return {};
}

Result<InitPlan> plan_init(CliCall& call) {
  if (call.has("dir") && call.value("dir").empty()) return call.wrong_value("-dir names a directory");
  const std::string top = absolute_path(call.has("dir") ? call.value("dir") : ".");
  InitPlan plan{.serves = !call.has("mount"), .joins = call.has("join"), .top = top};
  TRY(plan_application(call, plan));
  TRY(plan_files(call, plan));
  TRY(plan_backup(call, plan));
  const Neighbours neighbours = TRY(plan_name(call, plan));
  plan.may_mount =
      call.mount().exists() && !call.has("serve") && (plan.command.empty() || !plan.serves) && !plan.has_app_dir;
  if (!plan.serves && !plan.may_mount)
    return call.wrong_value(call.mount().exists() ? "-mount does not go with -app-dir" : kNoMount);
  const std::vector<std::string> words(call.words().begin(), call.words().end() - std::ssize(plan.command));
  if (words.empty()) {
    for (const std::string flag : {"first-data", "join", "everywhere", "home", "region"}) {
      if (call.has(flag)) return call.wrong("-" + flag + " is for a cluster");
    }
    plan.nodes.push_back({.directory = top, .address = {"", neighbours.node_port}});
    TRY(neighbours.check(call, plan));
    return plan;
  }
  if (words.size() < (plan.backup_url.empty() ? kInitHostsMin : 2) || words.size() > kInitHostsMax)
    return call.wrong(
        "init takes no host for one node, or 3 to 9 for a cluster; 2 need -backup, to elect by the bucket");
  for (std::string word : words) {
    const std::string region = TRY(take_region(call, word));
    const HostPort address = TRY(parse_init_host(call, word));
    plan.nodes.push_back({.address = address, .region = region});
  }
  const bool is_trial = is_loopback_host(plan.nodes[0].address.host);
  plan.layout = is_trial ? InitLayout::kOneMachine : InitLayout::kMachines;
  for (size_t i = 0; i < plan.nodes.size(); ++i) {
    InitNode& node = plan.nodes[i];
    if (is_loopback_host(node.address.host) != is_trial) {
      return call.wrong("other machines cannot reach a node at localhost: name all nodes localhost, or none");
    }
    if (node.address.port == 0)
      node.address.port = static_cast<uint16_t>(is_trial ? kInitPort + i : neighbours.node_port);
    node.name = is_trial ? "node" + std::to_string(i + 1) : node.address.host;
    std::string folder = node.name;
    std::replace(folder.begin(), folder.end(), ':', '_');  // scp would take it for a host
    node.directory = absolute_path(std::string(top).append("/").append(folder));
    for (size_t j = 0; j < i; ++j) {
      if (plan.nodes[j].name != node.name && plan.nodes[j].address.text() != node.address.text()) continue;
      return call.wrong(is_trial ? node.address.text() + " is named twice; give each node its own port"
                                 : node.name + " is named twice; a trial on one machine names localhost");
    }
    plan.voters.push_back(node.address);
    if (node.name == call.value("first-data")) plan.first_data = "http://" + node.address.text();
  }
  if (call.has("first-data") && plan.first_data == kAnyFirstData)
    return call.wrong_value("-first-data names one of the nodes, such as " + plan.nodes[0].name);
  TRY(plan_regions(call, plan));
  if (!is_trial) TRY(neighbours.check(call, plan));
  return plan;
}

// A directory's name may have bytes that YAML refuses, or reads as something else.
Result<Options> check_init_config(const InitPlan& plan, const InitNode& node, const std::string& text) {
  const OptionsContext context{.variable = [](const std::string&) { return std::optional<std::string>(); },
                               .hostname = machine_hostname(),
                               .working_directory = node.directory};
  Result<Options> read = parse_options(text, plan.config_name(), context);
  if (read.ok()) read.value().program.serve.is_on = plan.serves;
  if (read.ok() ? read.value().data_dir == plan.data_dir(node)
                : !plan.command.empty() || !plan.backup_url.empty() || !plan.directories.empty())
    return read;
  return Error(ErrorCode::kInvalid,
               "a configuration cannot name " + printable(node.directory) + "; choose another with -dir");
}

// Makes files that do not exist, and removes them again unless keep() is called.
class NewFiles {
 public:
  NewFiles() = default;
  ~NewFiles() {
    for (; !made_.empty(); made_.pop_back()) static_cast<void>(std::remove(made_.back().c_str()));
  }
  NewFiles(const NewFiles&) = delete;
  NewFiles& operator=(const NewFiles&) = delete;

  Status make_directories(const std::string& path) {
    for (size_t end = 0; end != std::string::npos;) {
      end = path.find('/', end + 1);
      const std::string part = path.substr(0, end);
      if (mkdir(part.c_str(), 0755) == 0) {
        made_.push_back(part);
      } else if (errno != EEXIST) {
        return errno_error(errno, "create the directory " + part);
      }
    }
    return {};
  }

  Status write(const std::string& path, const std::string& text, mode_t mode) {
    const Descriptor file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
    if (!file.valid() && errno == EEXIST) {
      return Error(ErrorCode::kExists, path + " exists already; nothing was written (-dir names another directory)");
    }
    if (!file.valid()) return errno_error(errno, "create " + path);
    made_.push_back(path);
    errno = ENOSPC;  // the cause of a short write
    if (::write(file.get(), text.data(), text.size()) == std::ssize(text) && fsync(file.get()) == 0) return {};
    return errno_error(errno, "write " + path);
  }

  void keep() { made_.clear(); }

 private:
  std::vector<std::string> made_;
};

// The machine that has the application's data is the source. Others may have a package's default files.
Result<std::string> look_at_application(InitPlan& plan) {
  if (plan.directories.empty()) return std::string();
  const InitNode& first = plan.nodes[0];
  Options options = TRY(check_init_config(plan, first, init_config_text(plan, first)));
  DirectorySurvey survey = TRY(survey_application(options));
  // A read replica's line would lack the setting.
  if (!plan.is_everywhere) {
    for (const std::string& name : files_that_keep_journals(options, survey))
      plan.no_databases.push_back(literal_pattern(name));
  }
  if (!plan.no_databases.empty()) {
    options = TRY(check_init_config(plan, first, init_config_text(plan, first)));
    survey = TRY(survey_application(options));
  }
  const std::string found = survey_text(options, survey);
  plan.databases = survey.databases;
  if (plan.layout == InitLayout::kOneNode || (survey.files == 0 && survey.databases.empty())) return found;
  const auto source = std::ranges::find_if(plan.nodes, [&](const InitNode& node) {
    if (plan.first_data != kAnyFirstData) return plan.first_data == "http://" + node.address.text();
    return plan.is_local() || is_this_machine(node.address.host);
  });
  if (source == plan.nodes.end())
    return found + "One node must have this data at its first start, and the others empty directories.\n\n";
  plan.first_data = "http://" + source->address.text();
  return found + "The cluster begins with the data of " + source->name + ".\n\n";
}

Result<UnitUser> choose_unit_user(CliCall& call, const InitPlan& plan) {
  const bool has_user = plan.has_unit() || plan.has_user_key();
  if (call.has("user")) {
    if (!has_user) return call.wrong("-user is for an application on several machines");
    const Result<UnitUser> named = parse_unit_user(call.value("user"));
    return named.ok() ? named : call.wrong_value("-user: " + named.error().message());
  }
  std::vector<std::string> paths = plan.databases;
  if (!plan.directories.empty()) paths.push_back(plan.directories.front());
  return has_user && !plan.joins ? find_unit_user(paths, plan.stem()) : UnitUser();
}

std::string init_config_flag(const InitPlan& plan) {
  return plan.name.empty() ? "" : " -config /etc/" + plan.config_name();
}

std::string init_user_steps(const InitPlan& plan) {
  if (!plan.user.is_new) return "";
  const std::string& user = plan.user.name;
  std::string text = "\nThe application runs as the user " + user +
                     ", and not as root; -user names another user. On each machine:\n  id " + user +
                     " || useradd --system --user-group " + user + "\n";
  for (const std::string& directory : plan.directories) {
    const std::string word = shell_word(directory);
    text.append("  mkdir -p ").append(word).append(" && chown -R ").append(user).append(": ").append(word) += "\n";
  }
  return text;
}

std::string init_service_steps(const InitPlan& plan) {
  if (plan.has_unit()) {
    return "\nStop the application's own service. Each machine needs its program, and the user " + plan.user.name +
           ".\nThen start the node on each machine:\n  systemctl enable --now --no-block /etc/" + plan.unit_name() +
           "\n\nOr, without systemd, give that user these files and data.dir, and run as that user:\n  litefs serve" +
           init_config_flag(plan) + "\n";
  }
  if (!plan.name.empty()) {
    return std::string("\nThen start the node on each machine:\n  litefs ") + (plan.serves ? "serve" : "mount") +
           init_config_flag(plan) + "\n";
  }
  return std::string("\nThen start the node on each machine:\n  ") + (plan.serves ? "litefs serve" : "litefs mount") +
         "\n\nOr, with the Debian package, start it as a service:\n" +
         (plan.serves ? "  chown litefs /etc/litefs.yml /etc/litefs.secret\n" : "") +
         "  systemctl enable --now --no-block " + (plan.serves ? "litefs-serve" : "litefs-mount") + "\n";
}

std::string init_databases_text(const InitPlan& plan) {
  const InitNode& first = plan.nodes[0];
  const bool is_trial = plan.layout == InitLayout::kOneMachine;
  const auto has_code = [](const std::string& directory) { return is_inside(absolute_path("."), directory); };
  if (!plan.is_local() && !plan.command.empty() && std::ranges::any_of(plan.directories, has_code)) {
    return "The working directory is replicated. If the application's code lies there, deploy on the primary alone, "
           "between\n"
           "'litefs app stop' and 'litefs app start': a standby would undo it.\n";
  }
  if (plan.has_app_dir)
    return is_trial ? "Each node has a directory of its own, which the application finds in $LITEFS_DB_DIR.\n" : "";
  return "Applications open their databases in " +
         (plan.serves ? plan.data_dir(first) + "/db" : plan.mount_dir(first)) +
         (is_trial ? ", and likewise on the other nodes" : "") + ".\n" +
         (plan.command.empty()
              ? ""
              : "Nothing else is replicated" + std::string(plan.directories.empty() ? "" : " but files.dir") +
                    (plan.serves ? ". For an application that has a directory of its own, use -app-dir.\n" : ".\n"));
}

std::string init_next_steps(const InitPlan& plan, const std::string& can_lose) {
  const std::string start = plan.serves ? "litefs serve" : "litefs mount";
  const auto config_of = [&](const InitNode& node) {
    return " -config " + shell_word(node.directory + "/" + plan.config_name());
  };
  const InitNode& first = plan.nodes[0];
  std::ostringstream text;
  text << "Wrote " << plan.config_name() << (plan.has_unit() ? ", " + plan.unit_name() : "") << " and "
       << plan.secret_name() << " in:\n";
  for (const InitNode& node : plan.nodes) text << "  " << node.directory << "\n";
  if (plan.is_local()) {
    text << (plan.layout == InitLayout::kOneNode ? "\nStart the node:\n" : "\nStart each node in its own terminal:\n");
    for (const InitNode& node : plan.nodes) text << "  " << start << config_of(node) << "\n";
  } else {
    text << "\nCopy each node's files to /etc on its machine:\n";
    for (const InitNode& node : plan.nodes) {
      const bool is_ipv6 = node.name.contains(':');
      text << "  scp -p " << shell_word(node.directory) << "/" << plan.stem()
           << (plan.has_unit() ? "* root@" : ".* root@") << (is_ipv6 ? "'[" + node.name + "]'" : node.name)
           << ":/etc/\n";
    }
    text << init_user_steps(plan) << init_service_steps(plan);
  }
  text << "\nSee how it runs:\n  litefs status" << (plan.is_local() ? config_of(first) : init_config_flag(plan))
       << "\n\n"
       << init_databases_text(plan)
       << (plan.is_everywhere ? "Every node takes writes, and the primary commits them.\n"
                              : "Only the primary takes writes; 'litefs status' names it.\n");
  if (!plan.command.empty()) {
    text << "The node starts the application, which must listen at " << plan.target.text() << ". Clients connect to "
         << plan.listen.text() << ".\n";
    if (plan.is_everywhere && plan.is_local())
      text << "Each further node takes the next ports. Its application finds its own in $PORT.\n";
  } else if (plan.serves && plan.layout != InitLayout::kOneNode) {
    text << "Start applications by 'litefs run -- COMMAND', so that their commits wait for replicas.\n";
  }
  text << can_lose
       << (plan.layout == InitLayout::kOneNode && plan.backup_url.empty() ? " -backup URL mends that.\n" : "\n")
       << "Keep " << plan.secret_name() << " private, and out of version control.\n";
  return text.str() + backup_steps(plan) + neighbours_text(plan) + (plan.is_everywhere ? regions_text(plan) : "");
}

std::string init_json(const InitPlan& plan) {
  JsonWriter json;
  json.begin_object().key("done").value(plan.joins ? "wrote the configuration of a read replica"
                                                   : "wrote the configuration and a new secret");
  json.key("nodes").begin_array();
  for (const InitNode& node : plan.nodes) {
    json.begin_object().key("config").value(node.directory + "/" + plan.config_name());
    json.key("secret_file").value(node.directory + "/" + plan.secret_name()).end_object();
  }
  json.end_array();
  if (plan.is_everywhere && !plan.joins) {
    json.key("replica").begin_object().key("command").value(join_command(plan));
    json.key("secret_file").value(plan.top + "/" + kInitCredentialName).end_object();
  }
  return json.end_object().take();
}

// A container runs this at each start. So the same configuration may be there already, and gets the present credential.
Status write_read_replica(const InitPlan& plan) {
  const std::string credential = TRY(credential_to_join());
  const std::string config = init_config_text(plan, plan.nodes.front());
  TRY(check_init_config(plan, plan.nodes.front(), config));
  const std::string config_path = plan.top + "/" + plan.config_name(),
                    secret_path = plan.top + "/" + plan.secret_name();
  const std::unique_ptr<FileSystem> disk = posix_file_system();
  const auto has = [&](const std::string& path, const std::string& text) {
    const Result<Bytes> content = disk->read_all(path, text.size());
    return content.ok() && std::ranges::equal(content.value(), as_bytes(text));
  };
  NewFiles files;
  if (has(config_path, config)) {
    if (has(secret_path, credential)) return {};
    if (unlink(secret_path.c_str()) != 0 && errno != ENOENT) return errno_error(errno, "replace " + secret_path);
  } else {
    TRY(files.make_directories(plan.top));
    TRY(files.write(config_path, config, 0644));
  }
  TRY(files.write(secret_path, credential, 0600));
  TRY(disk->sync_directory(plan.top));
  files.keep();
  return {};
}

// Only with -user, as a container needs none. A unit that is there may have been edited. Answers how to start it.
Result<std::string> write_read_replicas_unit(const InitPlan& plan) {
  if (plan.user.name.empty() || !plan.has_unit()) return std::string();
  const std::string path = plan.top + "/" + plan.unit_name();
  NewFiles files;
  const Status written = files.write(
      path,
      application_unit({plan.user, plan.directories, named_working_directory(), plan.stem(), plan.target, plan.top}),
      0644);
  if (!written.ok() && written.error().code() != ErrorCode::kExists) return written.error();
  files.keep();
  return "Start it as a service:\n  systemctl enable --now --no-block " + shell_word(path) + "\n";
}

}  // namespace

Result<int> init_command(CliCall& call) {
  InitPlan plan = TRY(plan_init(call));
  if (plan.joins) {
    plan.user = TRY(choose_unit_user(call, plan));
    TRY(write_read_replica(plan));
    const std::string steps = TRY(write_read_replicas_unit(plan));
    call.out() << (call.has("json") ? init_json(plan) : "Wrote a read replica's files in " + plan.top + ".\n" + steps)
               << std::flush;
    return 0;
  }
  const std::string found = TRY(look_at_application(plan));
  plan.user = TRY(choose_unit_user(call, plan));
  const std::string secret = new_secret(*system_random());
  NewFiles files;
  std::string can_lose;
  for (const InitNode& node : plan.nodes) {
    const std::string config = init_config_text(plan, node);
    TRY(files.make_directories(node.directory));
    TRY(files.write(node.directory + "/" + plan.config_name(), config, plan.backup_keys.empty() ? 0644 : 0600));
    TRY(files.write(node.directory + "/" + plan.secret_name(), secret + "\n", 0600));
    if (plan.has_unit())
      TRY(files.write(
          node.directory + "/" + plan.unit_name(),
          application_unit({plan.user, plan.directories, named_working_directory(), plan.stem(), plan.target}), 0644));
    can_lose = what_can_be_lost(TRY(check_init_config(plan, node, config)));
    TRY(posix_file_system()->sync_directory(node.directory));
  }
  if (plan.is_everywhere) {
    const ReplicaCredential credential = TRY(ReplicaCredential::make(secret, ReplicaRight::kForward));
    TRY(files.write(plan.top + "/" + kInitCredentialName, credential.text() + "\n", 0600));
  }
  files.keep();
  call.out() << (call.has("json") ? init_json(plan) : found + init_next_steps(plan, can_lose)) << std::flush;
  return 0;
}

}  // namespace litefs
