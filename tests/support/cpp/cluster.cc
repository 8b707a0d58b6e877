#include "support/cpp/cluster.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <utility>

#include "base/text.h"
#include "support/cpp/janitor.h"
#include "support/cpp/sql.h"

namespace litefs::test {

namespace {

std::string environment_or(const std::string& value, const char* name) {
  if (!value.empty()) return value;
  const char* found = getenv(name);
  return found ? found : "";
}

// This process's own address on the loopback interface: no other program's listener or connection takes a port of it
// between free_port() and the node that binds it.
in_addr_t loopback_address() { return INADDR_LOOPBACK + static_cast<in_addr_t>(getpid()); }

std::string loopback_text() {
  const in_addr address{htonl(loopback_address())};
  char text[INET_ADDRSTRLEN];
  return inet_ntop(AF_INET, &address, text, sizeof text);
}

// The node binds it after us.
uint16_t bindable_port() {
  int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(loopback_address());
  socklen_t size = sizeof address;
  if (fd < 0 || bind(fd, reinterpret_cast<sockaddr*>(&address), size) != 0 ||
      getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) {
    throw std::runtime_error(std::string("cannot reserve a port: ") + std::strerror(errno));
  }
  close(fd);
  return ntohs(address.sin_port);
}

// Another one each time: the kernel may name again what a node has not bound yet.
uint16_t free_port() {
  static std::set<uint16_t> given;
  for (;;) {
    const uint16_t port = bindable_port();
    if (given.insert(port).second) return port;
  }
}

// The body of a node's answer to GET `target` on its local socket. Throws unless the status is 200.
std::string ask_socket(const std::string& data_dir, const std::string& target) {
  const std::string path = data_dir + "/api.sock", request = "GET " + target + " HTTP/1.0\r\n\r\n";
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) throw std::runtime_error(path + " is too long for a socket");
  path.copy(address.sun_path, path.size());
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::string answer;
  char piece[4096];
  ssize_t got = -1;
  if (fd >= 0 && connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
      write(fd, request.data(), request.size()) == static_cast<ssize_t>(request.size()) && shutdown(fd, SHUT_WR) == 0) {
    while ((got = read(fd, piece, sizeof piece)) > 0) answer.append(piece, static_cast<size_t>(got));
  }
  const int error = errno;
  if (fd >= 0) close(fd);
  if (got != 0) throw std::runtime_error(path + ": " + std::strerror(error));
  if (!answer.starts_with("HTTP/1.1 200 ")) throw std::runtime_error(path + ", " + target + ": " + answer);
  return answer.substr(answer.find("\r\n\r\n") + 4);
}

// SQLite reads the status's JSON for us.
NodeStatus parse_status(const std::string& json) {
  Sql db(":memory:");
  NodeStatus status;
  status.json = json;
  Statement role(db, "SELECT ifnull(json_extract(?1, '$.role'), '')");
  if (!role.bind_text(1, json).step()) return status;
  status.role = role.literal(0);
  Statement each(db,
                 "SELECT json_extract(value, '$.name'), ifnull(json_extract(value, '$.position'), ''),"
                 " ifnull(json_extract(value, '$.state'), ''), json_extract(value, '$.epoch'),"
                 " json_extract(value, '$.page_size')"
                 " FROM json_each(?1, '$.databases') ORDER BY 1");
  each.bind_text(1, json);
  while (each.step()) {
    status.databases.push_back({each.literal(0), each.literal(1), each.literal(2),
                                static_cast<uint64_t>(each.integer(3)), static_cast<uint64_t>(each.integer(4))});
  }
  return status;
}

std::string describe(const NodeStatus& status) {
  std::string out = status.role + ":";
  for (const DatabaseStatus& d : status.databases) {
    out += " " + d.name + "=" + d.position + "(" + d.state + ")";
  }
  return out;
}

// The same databases at the same positions, all ready.
bool equal(const NodeStatus& a, const NodeStatus& b) {
  return std::equal(a.databases.begin(), a.databases.end(), b.databases.begin(), b.databases.end(),
                    [](const DatabaseStatus& x, const DatabaseStatus& y) {
                      return x.name == y.name && x.position == y.position && x.epoch == y.epoch && x.state == "ready" &&
                             y.state == "ready";
                    });
}

std::string trimmed(std::string text) {
  while (!text.empty() && (text.back() == '\n' || text.back() == ' ')) text.pop_back();
  return text;
}

std::string shown_position(const NodeStatus& status, const std::string& database) {
  const DatabaseStatus* found = status.find(database);
  return found ? found->position : "none";
}

std::string hex_of(uint64_t number) {
  char text[17];
  snprintf(text, sizeof text, "%016llx", static_cast<unsigned long long>(number));
  return text;
}

// TXID/CHECKSUM as LinkedNode::wait() takes it.
std::string in_decimal(const std::string& position) {
  return "0 " + std::to_string(std::stoull(position, nullptr, 16)) + " " +
         std::to_string(std::stoull(position.substr(position.find('/') + 1), nullptr, 16));
}

// What an application of the node finds: the answer of integrity_check, and content_in_files() the database.
std::pair<std::string, std::string> inspect(Cluster& cluster, const Node& node, const std::string& database) {
  if (LinkedNode* linked = node.linked().get()) {
    const std::string integrity = linked->value("check", database, "PRAGMA integrity_check");
    linked->command("close check");
    return {integrity, linked->content(database)};
  }
  App app = cluster.open(node.index(), database);
  const std::string integrity = app.value("PRAGMA integrity_check");
  app.close();
  if (integrity != "ok") return {integrity, ""};
  const std::string rows = cluster.scratch("compare-rows"), pages = cluster.scratch("compare-pages");
  cluster.run_app({"dump", node.path(database), rows});
  cluster.run_app({"pages", node.path(database), pages});
  return {integrity, content_in_files(pages, rows)};
}

}  // namespace

const DatabaseStatus* NodeStatus::find(const std::string& database) const {
  for (const DatabaseStatus& d : databases) {
    if (d.name == database) return &d;
  }
  return nullptr;
}

Cluster::Cluster(const ClusterOptions& options) : options_(options) {
  options_.litefs = environment_or(options.litefs, "LITEFS_BIN");
  options_.application = environment_or(options.application, "LITEFS_APP");
  std::string parent = options.parent.empty() ? std::filesystem::temp_directory_path().string() : options.parent;
  std::string pattern = parent + "/litefs-cluster-XXXXXX";
  if (!mkdtemp(pattern.data())) throw std::runtime_error("cannot make a directory in " + parent);
  directory_ = pattern;

  int lifeline[2];
  if (pipe2(lifeline, O_CLOEXEC) != 0) throw std::runtime_error("cannot make a pipe");
  janitor_ = lifeline[1];
  janitor_pid_ = start_janitor(directory_, lifeline[0], lifeline[1]);
  ::close(lifeline[0]);
  for (size_t i = 0; i < options.nodes; i++) add_node();
}

Cluster::~Cluster() {
  for (auto& node : nodes_) {
    // Politely first: that way of ending is tested everywhere, whatever the test is about.
    if (node->process_) node->process_->signal(SIGTERM);
    if (node->process_) node->process_->signal(SIGCONT);
  }
  for (auto& node : nodes_) {
    if (node->process_ && !node->process_->wait(wait_max())) {
      std::cerr << "node " << node->index_ << " does not stop: " << node->process_->kernel_state() << "\n";
    }
    node->process_.reset();
    node->linked_.reset();
  }
  if ((options_.failed && options_.failed()) || getenv("LITEFS_TEST_LOGS")) print_logs(directory_);
  bool unmounted = unmount_below(directory_);
  std::error_code ignored;
  if (unmounted) std::filesystem::remove_all(directory_, ignored);
  // Without this word the janitor would say that we are gone.
  if (unmounted && write(janitor_, "c", 1) != 1) std::cerr << "the janitor is gone\n";
  ::close(janitor_);
  int status;
  waitpid(janitor_pid_, &status, 0);
}

std::string Cluster::scratch(const std::string& name) {
  std::filesystem::create_directories(directory_ + "/scratch");
  return directory_ + "/scratch/" + name;
}

Node& Cluster::add_node() {
  auto node = std::make_unique<Node>();
  node->index_ = nodes_.size();
  node->directory_ = directory_ + "/node" + std::to_string(node->index_);
  node->port_ = free_port();
  node->address_ = loopback_text() + ":" + std::to_string(node->port_);
  node->use(options_.way);
  std::filesystem::create_directories(node->directory() + "/mount");
  std::filesystem::create_directories(node->data());
  nodes_.push_back(std::move(node));
  write_config(*nodes_.back());
  return *nodes_.back();
}

void Cluster::write_config(const Node& node) {
  std::ofstream out(node.directory() + "/litefs.yml");
  out << "fuse:\n  dir: \"" << node.directory() << "/mount\"\n";
  const auto sets_passthrough = [](const std::string& line) { return line.starts_with("passthrough:"); };
  const char* passthrough = getenv("LITEFS_TEST_PASSTHROUGH");
  if (passthrough && std::none_of(options_.fuse_settings.begin(), options_.fuse_settings.end(), sets_passthrough)) {
    out << "  passthrough: \"" << passthrough << "\"\n";
  }
  for (const std::string& line : options_.fuse_settings) out << "  " << line << "\n";
  out << "data:\n  dir: \"" << node.data() << "\"\n  retention: \"24h\"\n";
  for (const std::string& line : options_.data_settings) out << "  " << line << "\n";
  out << "http:\n  addr: \"" << node.address() << "\"\n"
      << "lease:\n  hostname: \"node" << node.index() << "\"\n"
      << node.lease_ << "\n";
  if (node.lease_.empty()) {
    out << "  type: \"static\"\n  advertise-url: \"http://" << nodes_[primary_]->address() << "\"\n"
        << "  candidate: " << (node.index() == primary_ ? "true" : "false") << "\n"
        << "  replica-wait: 0\n";  // cases kill both nodes, and start the replica when the primary is ready
  }
  for (const std::string& line : options_.lease_settings) out << "  " << line << "\n";
  if (options_.exec) out << "exec: \"" << options_.exec(node) << "\"\n";
  out << "log:\n  level: \"info\"\n";
}

void Cluster::configure_primary(size_t index) {
  primary_ = index;
  for (auto& node : nodes_) write_config(*node);
}

void Cluster::set_fuse_settings(const std::vector<std::string>& lines) {
  options_.fuse_settings = lines;
  for (auto& node : nodes_) write_config(*node);
}

void Cluster::configure_lease(size_t index, const std::string& lines) {
  node(index).lease_ = lines;
  write_config(node(index));
}

void Cluster::launch(size_t index, const std::vector<std::string>& environment) {
  SpawnOptions options;
  options.argv = {options_.litefs, node(index).way_ == Way::kServe ? "serve" : "mount", "-config",
                  node(index).directory() + "/litefs.yml"};
  options.environment = environment;
  options.output_path = node(index).log_path();
  node(index).process_ = Process::spawn(options);
  node(index).process_->close_input();
}

void Cluster::wait_until_up(size_t index, Millis timeout) {
  Deadline deadline(timeout);
  Node& target = node(index);
  std::string reason;
  while (!deadline.passed()) {
    if (!target.process_->running()) {
      throw std::runtime_error("node " + std::to_string(index) + " ended at its start with " +
                               target.process_->wait(Millis(0))->text() + ": " + read_text_file(target.log_path()));
    }
    std::vector<std::string> mounts = mounts_below(target.directory());
    if (target.way_ == Way::kServe || !mounts.empty()) {
      try {
        std::string role = status(index).role;
        if (role == "primary" || role == "replica") return;
      } catch (const std::runtime_error& error) {
        reason = error.what();
      }
    }
    deadline.pause();
  }
  throw std::runtime_error("node " + std::to_string(index) + " does not come up: " + reason);
}

void Cluster::start(size_t index, const std::vector<std::string>& environment) {
  if (node(index).way_ == Way::kLinked) {
    node(index).linked_ = std::make_shared<LinkedNode>(node(index).directory(), "", environment);
    return;
  }
  launch(index, environment);
  wait_until_up(index);
}

void Cluster::start_all() {
  for (size_t i = 0; i < size(); ++i) start(i);
}

void Cluster::stop_all() {
  for (size_t i = size(); i-- > 0;) {
    if (node(i).process()) stop(i);
  }
}

void Cluster::stop(size_t index) {
  Node& target = node(index);
  if (target.linked_) return std::exchange(target.linked_, nullptr)->stop();
  target.process_->signal(SIGTERM);
  ExitStatus status = target.process_->join();
  target.process_.reset();
  if (!status.ok()) {
    throw std::runtime_error("node " + std::to_string(index) + " stopped with " + status.text());
  }
}

void Cluster::kill9(size_t index) {
  Node& target = node(index);
  if (target.linked_) return std::exchange(target.linked_, nullptr)->kill9();
  target.process_->signal(SIGKILL);
  target.process_->join();
  target.process_.reset();
}

// What `litefs status --json` asks for and gets, without starting a process each time (node/status/status.h).
NodeStatus Cluster::status(size_t index) {
  return parse_status(ask_socket(node(index).data(), "/status"));
}

void Cluster::wait_for_equal(Millis timeout) {
  // NAME-pos drains, so that the answer holds what applications have committed up to now.
  if (node(primary_).process()) {
    for (const DatabaseStatus& d : status(primary_).databases) {
      if (d.state == "ready") position(primary_, d.name);
    }
  }
  wait_for_equal_status(timeout);
}

void Cluster::wait_for_equal_status(Millis timeout) {
  Deadline deadline(timeout);
  std::string seen;
  while (!deadline.passed()) {
    std::vector<NodeStatus> all;
    seen.clear();
    try {
      for (auto& node : nodes_) {
        if (!node->process()) continue;
        all.push_back(status(node->index_));
        seen += "\n  " + describe(all.back());
      }
      bool same = std::all_of(all.begin(), all.end(), [&](const NodeStatus& s) { return equal(all.front(), s); });
      if (same) return;
    } catch (const std::runtime_error& error) {
      seen += std::string("\n  ") + error.what();
    }
    deadline.pause();
  }
  throw std::runtime_error("the nodes do not become equal:" + seen);
}

void Cluster::wait_for_state(size_t index, const std::string& database, const std::string& state, Millis timeout) {
  Deadline deadline(timeout);
  NodeStatus last;
  while (!deadline.passed()) {
    last = status(index);
    const DatabaseStatus* found = last.find(database);
    if (found && found->state == state) return;
    deadline.pause();
  }
  throw std::runtime_error(database + " does not become " + state + ": " + describe(last));
}

void Cluster::reach(size_t index, const std::string& database) {
  LinkedNode* from = node(primary_).linked_.get();
  LinkedNode* to = node(index).linked_.get();
  if (to) return to->wait(database, from ? from->position(database) : in_decimal(position(primary_, database)));
  const std::string wanted = position(primary_, database);
  until("node " + std::to_string(index) + " to have " + database + " at " + wanted, [&] {
    const NodeStatus now = status(index);
    const DatabaseStatus* found = now.find(database);
    return found && found->state == "ready" && found->position == wanted;
  });
}

std::string Cluster::position(size_t index, const std::string& database) {
  if (node(index).linked_) {
    uint64_t epoch = 0, txid = 0, checksum = 0;
    std::istringstream(node(index).linked_->position(database)) >> epoch >> txid >> checksum;
    return hex_of(txid) + "/" + hex_of(checksum);
  }
  if (node(index).way_ == Way::kMount) return trimmed(run_app({"cat", node(index).path(database) + "-pos"}));
  // Plain files have no NAME-pos. This request drains, too (web/operations.h).
  return ask_socket(node(index).data(), "/local/position?name=" + percent_encode(database));
}

bool Cluster::log_contains(size_t index, const std::string& text) const {
  return read_text_file(nodes_[index]->log_path()).find(text) != std::string::npos;
}

std::unique_ptr<Process> Cluster::spawn_app(const std::vector<std::string>& words, const std::string& error_path) {
  SpawnOptions options;
  options.argv = {options_.application};
  options.argv.insert(options.argv.end(), words.begin(), words.end());
  options.error_path = error_path;
  options.holds_sigterm = true;
  return Process::spawn(options);
}

std::string Cluster::run_app(const std::vector<std::string>& words) {
  std::vector<std::string> argv = {options_.application};
  argv.insert(argv.end(), words.begin(), words.end());
  return run_command(argv);
}

App Cluster::open(size_t index, const std::string& database) {
  return App(spawn_app({"sql", node(index).path(database)}));
}

void Cluster::check_same(const std::string& database, Millis timeout) {
  if (std::any_of(nodes_.begin(), nodes_.end(), [](const auto& node) { return node->linked_ != nullptr; })) {
    // The library's own wait must be enough for an application.
    for (auto& node : nodes_) {
      if (node->process() && node->index_ != primary_) reach(node->index_, database);
    }
  } else {
    // A copy becomes a database a moment after `cp` has ended. Until then no node shows it, so that all are equal.
    if (node(primary_).process()) wait_for_state(primary_, database, "ready", timeout);
    wait_for_equal(timeout);
  }
  std::string first_content;
  for (auto& node : nodes_) {
    if (!node->process()) continue;
    std::string name = "node " + std::to_string(node->index_) + " " + database;
    const auto [integrity, content] = inspect(*this, *node, database);
    if (integrity != "ok") throw std::runtime_error(name + ": integrity_check: " + integrity);
    if (first_content.empty()) first_content = content;
    if (content != first_content)
      throw std::runtime_error(name + ": its content is " + content + ", not " + first_content);
    const std::string pages = hex_of(std::stoull(content));
    const std::string shown =
        node->linked_ ? position(node->index_, database) : shown_position(status(node->index_), database);
    if (!shown.ends_with("/" + pages)) {
      throw std::runtime_error(name + ": its pages' checksum is " + pages + ", but its position is " + shown);
    }
  }
}

LinkedPair::LinkedPair() : Cluster(ClusterOptions()) {
  for (size_t i = 0; i < size(); ++i) node(i).use(Way::kLinked);
  start_all();
}

std::string why_no_cluster() {
  if (geteuid() != 0) return "the mount needs root";
  int fd = ::open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (fd < 0) return std::string("/dev/fuse: ") + std::strerror(errno);
  ::close(fd);
  for (const char* name : {"LITEFS_BIN", "LITEFS_APP"}) {
    const char* path = getenv(name);
    if (!path || access(path, X_OK) != 0) return std::string(name) + " names no program";
  }
  return "";
}

}  // namespace litefs::test
