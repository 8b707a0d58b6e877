// What `litefs doctor` (doctor.h) finds out by asking the node and its peers.
#include <algorithm>
#include <set>

#include "base/error_cause.h"
#include "db/kept/kept_copies.h"
#include "db/kept/lost_state.h"
#include "env/data_layout.h"
#include "env/process.h"
#include "litefs/litefs.h"
#include "node/status/loss.h"
#include "node/status/situation_text.h"
#include "node/status/status.h"
#include "preload/protocol.h"
#include "tools/cli/commands/doctor.h"
#include "tools/daemon/static_programs.h"

namespace litefs {
namespace {

constexpr size_t kDoctorDatabasesMax = 10;
constexpr std::chrono::seconds kDoctorPeerMax{10};

void examine_role(Examination& exam) {
  const Json& status = *exam.status;
  const Json primary = status["primary"];
  const std::string name = status["hostname"].text();
  if (status["role"].text() == "replica" && !primary["connected"].is_true()) {
    exam.problem("node",
                 name + " has no primary" + (primary["error"].text().empty() ? "" : ": " + primary["error"].text()),
                 std::string("start the primary, or a majority of the voters; if they are lost, see 'litefs help ") +
                     (status["lease"]["type"].text() == "raft" ? "cluster'" : "promote'"));
  } else if (!status["waits_for"].text().empty()) {
    exam.warning("node", name + " waits for " + status["waits_for"].text(), "'litefs status' shows how far it is");
  } else {
    exam.ok("node", name + " runs: " + status["role"].text() + ", version " + status["version"].text());
  }
  const bool is_of_disk = !status["disk"].text().empty() && status["disk"].text() != kDiskOk;
  if (!status["detail"].text().empty() && !is_of_disk)
    exam.warning("node", status["detail"].text(), "see the node's log");
}

void examine_databases(Examination& exam) {
  const std::vector<Json> databases = (*exam.status)["databases"].items();
  size_t problems = 0, warnings = 0;
  for (const Json& db : databases) {
    const std::string state = db["state"].text();
    if (state == "ready" && db["detail"].text().empty()) continue;
    const std::string what =
        db["name"].text() + " is " + state + (db["detail"].text().empty() ? "" : ": " + db["detail"].text());
    if (state != "stopped" && state != "fenced") {
      if (++warnings <= kDoctorDatabasesMax) exam.warning("databases", what, "if that lasts, see the node's log");
    } else if (++problems <= kDoctorDatabasesMax) {
      const DatabaseState kind = state == "fenced" ? DatabaseState::kFenced : DatabaseState::kStopped;
      exam.problem("databases", what, database_remedy(kind, db["detail"].text(), exam.serves));
    }
  }
  if (databases.empty() && exam.options && exam.options->proxy.standby) {
    return exam.warning("databases", "there is none, so nothing of the application is replicated",
                        "let it keep its databases in $LITEFS_DB_DIR, or name them in serve.databases");
  }
  if (problems + warnings == 0) exam.ok("databases", std::to_string(databases.size()) + " ready");
  if (std::max(problems, warnings) > kDoctorDatabasesMax) {
    exam.warning("databases", std::to_string(problems + warnings) + " in all need a look", "see 'litefs list'");
  }
}

// This node's other problems have checks of their own.
void examine_situation(Examination& exam) {
  const Situation situation = read_situation(*exam.status);
  const int64_t now_ms = system_clock()->wall_ms();
  for (const NodeSummary& node : situation.nodes) {
    for (const ApplicationStatus& application : node.applications) {
      if (application.state == ApplicationStatus::State::kRunning)
        exam.ok("application", application_sentence(node, application, now_ms));
    }
    if (node.proxy) exam.ok("proxy", "on " + node.hostname + ": " + proxy_sentence(*node.proxy));
  }
  for (const TimelineEvent* problem : situation.problems()) {
    const bool is_own = hex16(problem->node.value) == (*exam.status)["node_id"].text();
    const auto is_among = [&](auto... kinds) { return ((problem->kind == kinds) || ...); };
    if (is_own && !is_among(event_kind::kApplication, event_kind::kStandby, event_kind::kNodeAway, "proxy")) continue;
    const std::string what = "on " + problem->hostname + ": " + problem->what;
    problem->severity == Severity::kOutage&& situation.is_outage() ? exam.problem(problem->kind, what, problem->remedy)
                                                                   : exam.warning(problem->kind, what, problem->remedy);
  }
  if (const TimelineEvent* exit = situation.last_exit(); exit && now_ms - exit->at_ms < Situation::kRecentMs) {
    exam.warning("application",
                 "last exit, on " + exit->hostname + ": " + exit->what +
                     (exit->output.empty() ? "" : "; its last line: " + exit->output.back()),
                 "'litefs status' shows more of its output, and the timeline");
  }
}

void examine_lost_states(Examination& exam) {
  const Result<LostStates> lost = list_lost_states(*posix_file_system(), exam.data_dir);
  if (!lost.ok() || lost.value().entries.empty()) return;
  exam.warning("databases",
               "overwritten states that only this node had: " + std::to_string(lost.value().entries.size()),
               "see with 'litefs kept list' whether you need them");
}

// Without a running node the voters are those that the configuration names.
void examine_voters(Examination& exam) {
  size_t voters = 0;
  if (exam.status) {
    const Json lease = (*exam.status)["lease"];
    if (lease["type"].text() != "raft") return;
    for (const Json& member : lease["members"].items()) voters += member["voter"].is_true() ? 1 : 0;
  } else if (exam.options && exam.options->lease.type == LeaseType::kRaft) {
    voters = exam.options->lease.raft.peers.size();
  }
  if (voters != 2) return;
  exam.warning("lease", "the cluster has two voters: when either one is down, there is no primary",
               "add a third with 'litefs cluster add URL', or before the first start to lease.raft.peers");
}

Result<Json> status_of_peer(const std::string& url, const std::optional<LoginSources>& login) {
  NodeClient peer("", TRY(parse_http_url(url)));
  if (login) peer.set_login(*login);
  return parse_answer(TRY(peer.status(NodeClient::no_databases(), {.silence_max = kDoctorPeerMax})).text);
}

void note_silent_peer(Examination& exam, const Error& error) {
  exam.warning("peers", error.message(),
               "start that node; if it runs, check its http.addr, its name and the firewall; if it has left "
               "the cluster, take it out of the configuration");
}

// Nothing: this node has no TLS. A running node knows best, as this command may lack its LITEFS_SECRET.
std::optional<LoginSources> login_for_peers(const Examination& exam) {
  LoginSources sources = exam.login;
  if (exam.status) {
    const Json security = (*exam.status)["security"];
    if (security["tls"].text().empty() || security["tls"].text() == "off") return std::nullopt;
    sources.security.accepts_plain = security["accepts_plain"].is_true();
  } else if (!exam.options || !exam.options->security.is_on()) {
    return std::nullopt;
  }
  sources.wants_tls = false;
  if (sources.ca_file.empty()) sources.ca_file = sources.security.ca_file;
  return sources;
}

enum class PeerAccess { kNone, kPlain, kLogin };

// Asks for /healthz, which needs no token, and returns how the peer can be asked for more. With kNone there is a
// finding.
PeerAccess greet_secure_peer(Examination& exam, const std::string& url, const LoginSources& sources) {
  Result<NodeLogin> found = NodeLogin::find(sources);
  const Result<HostPort> address = parse_http_url(url);
  if (!found.ok() || !address.ok()) {
    const Error why = found.ok() ? address.error() : found.error();
    exam.warning("peers", url + " cannot be checked: " + why.message(), "mend that, or run this as the node's user");
    return PeerAccess::kNone;
  }
  NodeLogin login = std::move(found).value();
  login.may_be_plain = false;
  BlockingHttp http({.silence_max = kDoctorPeerMax});
  Status asked = http.connect(address.value(), login);
  if (!asked.ok()) {
    const bool is_plain = asked.error().code() == ErrorCode::kUnsupported;
    if (sources.security.accepts_plain && is_plain) return PeerAccess::kPlain;
    if (login.is_restricted && !is_plain && !NodeClient::may_pass(asked.error())) {
      exam.ok("peers", url + " answers; a read replica's credential cannot check it, but a -token can");
      return PeerAccess::kNone;
    }
    if (!NodeClient::may_pass(asked.error())) {
      exam.problem("peers", is_plain ? url + " has no TLS, which this node requires" : asked.error().message(),
                   "give all nodes the same secret, or valid certificates of one authority");
      return PeerAccess::kNone;
    }
  }
  if (asked.ok()) asked = http.begin("GET", "/healthz");
  if (asked.ok()) asked = http.answer();
  if (!asked.ok()) {
    note_silent_peer(exam, asked.error());
    return PeerAccess::kNone;
  }
  if (!login.tokens.empty()) return PeerAccess::kLogin;
  exam.ok("peers", url + (login.tls ? " answers with a valid certificate" : " answers") +
                       "; give -token to check its cluster and version");
  return PeerAccess::kNone;
}

void note_own_url(Examination& exam, const std::string& url) {
  const bool is_misnamed = exam.options && exam.options->lease.raft.has_peer(url) &&
                           exam.options->lease.raft.leaves_out(http_url(exam.options->primary));
  if (!is_misnamed) return exam.ok("peers", url + " is this node");
  exam.problem("peers",
               url + " of lease.raft.peers is this node, but it calls itself " + http_url(exam.options->primary) +
                   ", and so does not take that vote",
               "set lease.advertise-url to " + url);
}

void examine_peer(Examination& exam, const std::string& url) {
  std::optional<LoginSources> login = login_for_peers(exam);
  const PeerAccess access = login ? greet_secure_peer(exam, url, *login) : PeerAccess::kPlain;
  if (access == PeerAccess::kNone) return;
  if (access == PeerAccess::kPlain) login.reset();
  const Result<Json> answer = status_of_peer(url, login);
  if (!answer.ok() && login && answer.error().code() == ErrorCode::kInvalid) {
    return exam.warning("peers", answer.error().message(),
                        "give all nodes the same secret; a -token needs the role read");
  }
  if (!answer.ok() && answer.error().cause() == ErrorCause::kNeedsToken) {
    const char* advice = "give this node the cluster's secret, as in LITEFS_SECRET, or a certificate";
    if (exam.status) return exam.problem("peers", url + " requires TLS, which this node does not have", advice);
    return exam.warning("peers", url + " requires TLS, and this command has no secret", advice);
  }
  if (!answer.ok()) return note_silent_peer(exam, answer.error());
  const Json &peer = answer.value(), own = exam.status.value_or(Json());
  const std::string who = url + " is " + peer["hostname"].text();
  const auto has_cluster = [](const Json& node) {
    return node["cluster_id"].text().find_first_not_of('0') != std::string::npos;
  };
  if (peer["node_id"].text() == own["node_id"].text() && peer["hostname"].text() == own["hostname"].text()) {
    note_own_url(exam, url);
  } else if (peer["role"].text() == "primary" && own["role"].text() == "primary") {
    exam.problem("peers", who + ", a primary as this node is",
                 "correct lease.advertise-url; with the static lease give one node alone lease.candidate: true");
  } else if (has_cluster(peer) && has_cluster(own) && peer["cluster_id"].text() != own["cluster_id"].text()) {
    exam.problem("peers", who + ", of another cluster",
                 "correct the URL, or see which of the two has lost its data.dir");
  } else if (peer["version"].text() != (exam.status ? own["version"].text() : litefs_version())) {
    exam.warning("peers", who + ", of version " + peer["version"].text(), "bring all nodes to one version");
  } else {
    exam.ok("peers", who + ": " + peer["role"].text());
  }
}

std::set<std::string> urls_to_examine(const Examination& exam) {
  std::set<std::string> urls;
  if (exam.options) {
    const Options& options = *exam.options;
    urls.insert(options.lease.raft.peers.begin(), options.lease.raft.peers.end());
    urls.insert(options.source_url);
    if (options.primary.port != 0) urls.insert(http_url(options.primary));
    const bool advertises_itself = options.lease.elects() || options.candidate;
    if (advertises_itself && !exam.status) urls.erase(http_url(options.primary));
  }
  if (exam.status) {
    urls.insert((*exam.status)["primary"]["url"].text());
    const Json lease = (*exam.status)["lease"];
    for (const Json& member : lease["members"].items()) urls.insert(member["url"].text());
  }
  urls.erase("");
  return urls;
}

// Shows only the URL's host and port: the rest may hold a password.
void examine_coordinator(Examination& exam, const std::string& url) {
  std::string host = url.substr(url.find("//") + 2);
  const size_t end = host.find_first_of("/?#");
  // A password with one of these characters would look like the host.
  if (host.find('@', end) != std::string::npos) {
    return exam.warning("lease", "a URL has '@' behind '/', '?' or '#', and was not tried",
                        "in a password write these as %2F, %3F and %23");
  }
  host = host.substr(0, end);
  host.erase(0, host.rfind('@') + 1);
  if (!parse_address(host).ok()) host += url.starts_with("https") ? ":443" : ":80";
  const Result<HostPort> address = parse_address(host);
  const Status reached = address.ok() ? BlockingHttp().connect(address.value()) : address.error();
  if (reached.ok()) return exam.ok("lease", host + " takes connections");
  exam.problem("lease", reached.error().message(), "start that server, or correct its URL below 'lease'");
}

void examine_files(Examination& exam) {
  const Result<std::vector<LostBatch>> lost =
      exam.data_dir.empty() ? std::vector<LostBatch>() : list_lost_files(*posix_file_system(), exam.data_dir);
  if (lost.ok() && !lost.value().empty()) {
    exam.warning("files", "files that the cluster does not have were put aside",
                 "see with 'litefs kept list' whether you need them");
  }
  const Json files = exam.status ? (*exam.status)["files"] : Json();
  if (files["directories"].items().empty()) return;
  if (const std::string error = files["error"].text(); !error.empty())
    return exam.problem("files", error, FilesStatus::kRemedy);
  exam.ok("files", "files.dir is replicated");
  if (const std::string warning = files["warning"].text(); !warning.empty())
    exam.warning("files", warning, "see whether that is meant");
  for (const Json& path : files["open"].items()) {
    exam.warning("files", path.text() + " stays open, so a failover can lose its last writes",
                 "if it is a log or a cache, name it in files.exclude");
  }
}

void examine_durability(Examination& exam) {
  const Json lease = exam.status ? (*exam.status)["lease"] : Json();
  std::string can_lose = lease["can_lose"].text();
  if (can_lose.empty() && exam.options) can_lose = what_can_be_lost(*exam.options);
  const Json uncovered = exam.status ? (*exam.status)["uncovered"] : Json();
  if (uncovered["has_no_database"].is_true() || !uncovered["databases"].items().empty()) {
    exam.problem("durability", can_lose, Uncovered{.has_no_database = true}.remedy());
  } else if (!uncovered["directories"].items().empty()) {
    exam.problem("durability", can_lose, uncovered["remedy"].text());
  } else if (!can_lose.empty()) {
    exam.ok("durability", can_lose);
  }
  for (const Json& program : lease["unguarded_writers"].items()) {
    exam.problem("durability", "commits without the preloaded library, which wait for no replica: " + program.text(),
                 std::string(kStartWithLibraryText) + "put it behind the proxy");
  }
}

void examine_programs(Examination& exam) {
  if (!exam.options || !exam.options->program.serve.is_on) return;
  exam.ok("programs", std::string(kUnseenCloseText) + ": " + kUnseenCloseRemedy);
  const bool is_needed = writes_need_library(*exam.options), as_root = runs_commands_as_root(*exam.options);
  for (KnownPrograms known; const ExecCommand& command : exam.options->exec) {
    for (const ProgramWithoutLibrary& program : find_programs_without_library(command.argv, known, as_root)) {
      const LibraryLack lack = describe_library_lack(is_needed, program.is_static);
      exam.warning("programs",
                   "the preloaded library cannot reach the SQLite of " + program.path + ", so " + lack.effect,
                   lack.remedy);
    }
  }
  if (!exam.status || !(needs_preload(*exam.options) || exam.options->program.serve.offers_preload)) return;
  std::vector<std::string> indexes;
  for (const Json& db : (*exam.status)["databases"].items())
    indexes.push_back(database_path(exam.options->data_dir, db["name"].text()) + "-shm");
  std::vector<ProcessName> users = processes_with_open(indexes);
  std::erase_if(users, [own = this_process().command](const ProcessName& user) {
    return user.command == own || has_mapped(user.pid, kPreloadName);
  });
  if (users.empty()) return;
  const LibraryLack lack = describe_library_lack(is_needed);
  exam.warning(
      "programs",
      "a database is open without the preloaded library in " + process_list_text(users) + ", so " + lack.effect,
      kStartWithLibraryText + lack.remedy);
}

}  // namespace

Status examine_cluster(Examination& exam) {
  if (exam.status) {
    examine_role(exam);
    examine_situation(exam);
    examine_databases(exam);
  }
  examine_durability(exam);
  examine_programs(exam);
  examine_files(exam);
  if (!exam.data_dir.empty()) examine_lost_states(exam);
  examine_voters(exam);
  for (const std::string& url : urls_to_examine(exam)) examine_peer(exam, url);
  if (!exam.options || !exam.options->lease.elects()) return {};
  for (const std::string& url : exam.options->lease.coordinator.urls) examine_coordinator(exam, url);
  return {};
}

}  // namespace litefs
