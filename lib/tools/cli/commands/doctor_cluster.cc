// What `litefs doctor` (doctor.h) finds out by asking the node and its peers.
#include <set>

#include "db/apply/lost_state.h"
#include "litefs/litefs.h"
#include "tools/cli/commands/doctor.h"

namespace litefs {
namespace {

constexpr size_t kDoctorDatabasesMax = 10;
constexpr std::chrono::seconds kDoctorPeerMax{10};

Status examine_role(Examination& exam, JsonReader& json) {
  const JsonMembers& status = *exam.status;
  const JsonMembers primary = TRY(json.read(status["primary"]));
  const std::string name = status["hostname"];
  if (status["role"] == "replica" && !primary.is_true("connected")) {
    exam.problem("node", name + " has no primary" + (primary["error"].empty() ? "" : ": " + primary["error"]),
                 "start the primary, or a majority of the voters; if they are lost, see 'litefs help promote'");
  } else if (!status["waits_for"].empty()) {
    exam.warning("node", name + " waits for " + status["waits_for"], "'litefs status' shows how far it is");
  } else {
    exam.ok("node", name + " runs: " + status["role"] + ", version " + status["version"]);
  }
  if (!status["detail"].empty()) exam.warning("node", status["detail"], "see the node's log");
  return {};
}

Status examine_databases(Examination& exam, JsonReader& json) {
  const std::vector<JsonMembers> databases = TRY(json.read_items((*exam.status)["databases"]));
  size_t problems = 0, warnings = 0;
  for (const JsonMembers& db : databases) {
    const std::string state = db["state"];
    if (state == "ready" && db["detail"].empty()) continue;
    const std::string what = db["name"] + " is " + state + (db["detail"].empty() ? "" : ": " + db["detail"]);
    if (state != "stopped" && state != "fenced") {
      if (++warnings <= kDoctorDatabasesMax) exam.warning("databases", what, "if that lasts, see the node's log");
    } else if (++problems <= kDoctorDatabasesMax) {
      exam.problem("databases", what,
                   state == "fenced" ? "end the processes that have it open since before the node's start"
                                     : "put its files back and restart the node, or give it up with 'litefs delete'");
    }
  }
  if (problems + warnings == 0) exam.ok("databases", std::to_string(databases.size()) + " ready");
  if (std::max(problems, warnings) > kDoctorDatabasesMax) {
    exam.warning("databases", std::to_string(problems + warnings) + " in all need a look", "see 'litefs list'");
  }
  return {};
}

void examine_lost_states(Examination& exam) {
  const Result<LostStates> lost = list_lost_states(*posix_file_system(), exam.data_dir);
  if (!lost.ok() || lost.value().entries.empty()) return;
  exam.warning("databases",
               "overwritten states that only this node had: " + std::to_string(lost.value().entries.size()),
               "see with 'litefs lost' whether you need them");
}

// Without a running node the voters are those that the configuration names.
Status examine_voters(Examination& exam, JsonReader& json) {
  size_t voters = 0;
  if (exam.status) {
    const JsonMembers lease = TRY(json.read((*exam.status)["lease"]));
    if (lease["type"] != "raft") return {};
    for (const JsonMembers& member : TRY(json.read_items(lease["members"]))) voters += member.is_true("voter") ? 1 : 0;
  } else if (exam.options && exam.options->lease.type == LeaseType::kRaft) {
    voters = exam.options->lease.raft.peers.size();
  }
  if (voters != 2) return {};
  exam.warning("lease", "the cluster has two voters: when either one is down, there is no primary",
               "add a third with 'litefs cluster add URL', or before the first start to lease.raft.peers");
  return {};
}

Result<JsonMembers> status_of_peer(const std::string& url, JsonReader& json) {
  NodeClient peer("", TRY(parse_http_url(url)));
  return json.read(TRY(peer.status(NodeClient::no_databases(), {.silence_max = kDoctorPeerMax})).text);
}

void examine_peer(Examination& exam, const std::string& url, JsonReader& json) {
  const Result<JsonMembers> answer = status_of_peer(url, json);
  if (!answer.ok()) {
    return exam.warning("peers", answer.error().message(),
                        "start that node; if it runs, check its http.addr, its name and the firewall");
  }
  const JsonMembers &peer = answer.value(), own = exam.status.value_or(JsonMembers());
  const std::string who = url + " is " + peer["hostname"];
  const auto has_cluster = [](const JsonMembers& node) {
    return node["cluster_id"].find_first_not_of('0') != std::string::npos;
  };
  if (peer["node_id"] == own["node_id"] && peer["hostname"] == own["hostname"]) {
    exam.ok("peers", url + " is this node");
  } else if (peer["role"] == "primary" && own["role"] == "primary") {
    exam.problem("peers", who + ", a primary as this node is",
                 "correct lease.advertise-url; with the static lease give one node alone lease.candidate: true");
  } else if (has_cluster(peer) && has_cluster(own) && peer["cluster_id"] != own["cluster_id"]) {
    exam.problem("peers", who + ", of another cluster",
                 "correct the URL, or see which of the two has lost its data.dir");
  } else if (peer["version"] != (exam.status ? own["version"] : litefs_version())) {
    exam.warning("peers", who + ", of version " + peer["version"], "bring all nodes to one version");
  } else {
    exam.ok("peers", who + ": " + peer["role"]);
  }
}

Result<std::set<std::string>> urls_to_examine(const Examination& exam, JsonReader& json) {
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
    urls.insert(TRY(json.read((*exam.status)["primary"]))["url"]);
    const JsonMembers lease = TRY(json.read((*exam.status)["lease"]));
    for (const JsonMembers& member : TRY(json.read_items(lease["members"]))) urls.insert(member["url"]);
  }
  urls.erase("");
  return urls;
}

// Shows only the URL's host and port: the rest may hold a password.
void examine_coordinator(Examination& exam, const std::string& url) {
  std::string host = url.substr(url.find("//") + 2);
  host.erase(0, host.rfind('@') + 1);
  host = host.substr(0, host.find_first_of("/?"));
  if (!parse_address(host).ok()) host += url.starts_with("https") ? ":443" : ":80";
  const Result<HostPort> address = parse_address(host);
  const Status reached = address.ok() ? BlockingHttp().connect(address.value()) : address.error();
  if (reached.ok()) return exam.ok("lease", host + " takes connections");
  exam.problem("lease", reached.error().message(), "start that server, or correct its URL below 'lease'");
}

}  // namespace

Status examine_cluster(Examination& exam) {
  JsonReader json;
  if (exam.status) {
    TRY(examine_role(exam, json));
    TRY(examine_databases(exam, json));
  }
  if (!exam.data_dir.empty()) examine_lost_states(exam);
  TRY(examine_voters(exam, json));
  for (const std::string& url : TRY(urls_to_examine(exam, json))) examine_peer(exam, url, json);
  if (!exam.options || !exam.options->lease.elects()) return {};
  for (const std::string& url : exam.options->lease.coordinator.urls) examine_coordinator(exam, url);
  return {};
}

}  // namespace litefs
