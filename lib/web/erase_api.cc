#include "web/erase_api.h"

#include <map>
#include <set>

#include "base/file_choice.h"
#include "base/json_writer.h"
#include "base/text_table.h"
#include "config/values.h"
#include "db/database.h"
#include "db/store.h"
#include "node/cluster/identity.h"
#include "node/core/backup_control.h"
#include "node/node.h"
#include "node/status/node_role.h"
#include "web/answers.h"

namespace litefs {
namespace {

// So long the backup's store may fail.
constexpr int64_t kErasureStoreMaxMs = 60'000;
constexpr size_t kErasureAskersMax = 2;
constexpr size_t kErasureLineBytesMax = 1024;
constexpr size_t kErasureNodesMax = 1024;

struct EraseRequest {
  Erasure erasure;
  bool is_confirmed = false;
  bool is_local = false;
  std::string skipped;  // nodes and the archive's name, with commas between them
};

struct ErasedNodes {
  std::set<NodeId> done;
  std::string names;  // of those, for the user
  bool has_known = false;
  std::map<std::string, std::string> failed{};  // the reasons, by URL or else by host name
  std::string trace{};                          // the first that has been found among the application's files
};

void erase_on_others(Node& node, const EraseRequest& request, ErasedNodes& nodes) {
  const std::vector<std::string_view> skipped = split_list(request.skipped, ',');
  std::vector<LeasePeer> wanted = known_nodes(node);
  std::set<std::string> asked{"", advertised_url(node.options())};
  for (size_t next = 0; next < wanted.size(); ++next) {
    const LeasePeer peer = wanted[next];
    const std::string& label = peer.url.empty() ? peer.hostname : peer.url;
    if (nodes.done.contains(peer.node) || std::ranges::count(skipped, label) != 0) continue;
    if (asked.size() < kErasureNodesMax && asked.insert(peer.url).second) {
      const Result<ErasureAnswer> answer = ask_to_erase(node, peer.url, request.erasure);
      if (!answer.ok() || !answer.value().error.empty()) {
        nodes.failed[label] = answer.ok() ? answer.value().error : answer.error().message();
        continue;
      }
      if (nodes.done.insert(answer.value().node).second)
        nodes.names += ", " + answer.value().hostname + " (" + peer.url + ")";
      nodes.has_known = nodes.has_known || answer.value().has_known;
      if (nodes.trace.empty()) nodes.trace = answer.value().trace;
      wanted.insert(wanted.end(), answer.value().others.begin(), answer.value().others.end());
    }
    // Behind NAT, its URL may lead to another node.
    if (peer.node != NodeId() && !nodes.done.contains(peer.node)) nodes.failed.emplace(label, "it cannot be dialled");
  }
}

// Answers the line that says what has been done.
Result<std::string> erase_database(Node& node, EraseRequest request) {
  Erasure& erasure = request.erasure;
  const std::string& name = erasure.name;
  if (!request.is_local && node.role() != NodeRole::kPrimary) return node.read_only();
  TRY(check_erasable_soon(node, erasure));
  if (!request.is_confirmed)
    return Error(ErrorCode::kInvalid, "nothing brings '" + name + "' back after that; confirm it with -force");
  if (const std::shared_ptr<Database> database = node.store().find(name)) erasure.deletion = database->position().txid;
  BackupControl* const backup = request.is_local ? nullptr : node.environment().backup;
  ErasedNodes nodes{{node.node_file().node()}, node.options().hostname + " (this one)"};
  // The log before the backup, to which a deletion of the archive passes.
  nodes.trace = trace_in_files(node, erasure);
  if (backup) {
    bool has_deleted_archive = false;
    const Status erased = backup->erase(
        {.name = name, .timeout_ms = kErasureStoreMaxMs, .is_cancelled = erasure.is_cancelled}, has_deleted_archive);
    if (has_deleted_archive && name != kArchiveName && nodes.trace.empty())
      nodes.trace = "the backup has a deleted archive, for backup.retention";
    nodes.has_known = erased.ok();
    if (!erased.ok() && erased.error().code() != ErrorCode::kNotFound)
      return erased.error().with_context("'" + name + "' is not erased from the backup");
  }
  if (TRY(erase_on_node(node, erasure))) nodes.has_known = true;
  if (!request.is_local) erase_on_others(node, request, nodes);
  std::string failures;
  for (const auto& [label, why] : nodes.failed)
    failures.append(failures.empty() ? "" : ", ").append(label).append(" (").append(why).append(")");
  if (!failures.empty()) {
    return Error(ErrorCode::kUnavailable,
                 "'" + name + "' is not erased on " + printable(failures) +
                     ". Run this again later. If a node is gone for good, or erased with -local, name it with -skip");
  }
  if (!nodes.trace.empty() && std::ranges::count(split_list(request.skipped, ','), kArchiveName) == 0) {
    return Error(ErrorCode::kExists,
                 "the history of the files may still hold '" + name + "' (" + printable(nodes.trace) +
                     "); all else is erased. 'litefs delete .litefs-files', run once, begins that history anew, and "
                     "the old one expires by the retentions. Run this again then, or add -skip .litefs-files");
  }
  const std::shared_ptr<Database> archive = node.store().find(kArchiveName);
  std::string files;
  if (archive && archive->exists()) files = ". Uploads and other files stay in the history of the files";
  if (!nodes.trace.empty()) files += ". The archive may still hold " + name + " (" + printable(nodes.trace) + ")";
  if (!nodes.has_known) return Error(ErrorCode::kNotFound, "nothing is known of '" + name + "'; is that its name?");
  if (request.is_local) return "erased " + name + " from this node only" + files;
  return "erased " + name + " from " + (backup ? "the backup and " : "") + std::to_string(nodes.done.size()) +
         (nodes.done.size() == 1 ? " node: " : " nodes: ") + nodes.names +
         ". Any other node needs 'litefs erase -local'" +
         (backup ? ". A store with versions, soft deletion or snapshots has it until those expire" : "") + files;
}

}  // namespace

Status EraseApi::erase(const HttpExchangePtr& exchange) {
  EraseRequest request{.erasure = {.name = exchange->request().query("name").value_or(""),
                                   .is_cancelled = [this] { return threads_.is_stopping(); }},
                       .skipped = exchange->request().query("skip").value_or("")};
  request.is_confirmed = TRY(parameter(*exchange, "force", parse_bool)).value_or(false);
  request.is_local = TRY(parameter(*exchange, "local", parse_bool)).value_or(false);
  TRY(check_database_name(request.erasure.name));
  if (std::exchange(is_erasing_, true)) return Error(ErrorCode::kBusy, "another erasure is under way; try again later");
  const auto answer = [this, exchange](const Result<std::string>& done) {
    is_erasing_ = false;
    if (done.ok()) {
      JsonWriter json;
      return exchange->respond(200, kJsonType, json.begin_object().key("done").value(done.value()).end_object().take());
    }
    const ErrorCode code = done.error().code();
    if (code == ErrorCode::kExists || code == ErrorCode::kCorrupt)
      return exchange->respond_line(409, done.error().message());
    respond_error(*exchange, done.error());
  };
  threads_.work([&node = node_, request] { return erase_database(node, request); }, answer);
  return {};
}

// A silent connection gives way to the next ones.
void EraseApi::accept(std::unique_ptr<Stream> stream, ByteView received) {
  if (askers_.size() == kErasureAskersMax) askers_.pop_front();
  const auto asker = askers_.insert(askers_.end(), {std::move(stream), ""});
  asker->stream->start({.on_data = [this, asker](ByteView data) { take(asker, data); },
                        .on_closed = [this, asker](const Status&) { askers_.erase(asker); }});
  take(asker, received);
}

void EraseApi::take(Askers::iterator asker, ByteView data) {
  asker->line.append(data.begin(), data.end());
  const size_t end = asker->line.find('\n');
  if (end == std::string::npos && asker->line.size() < kErasureLineBytesMax) return;
  const std::string line = asker->line.substr(0, end);
  const std::shared_ptr<Stream> stream = std::move(asker->stream);
  stream->start({});
  askers_.erase(asker);
  if (end == std::string::npos || answering_ == kErasureAskersMax) return;
  ++answering_;
  threads_.work([this, line] { return answer_erasure(node_, line, [this] { return threads_.is_stopping(); }); },
                [this, stream](const Bytes& answer) {
                  --answering_;
                  if (!stream->is_open()) return;
                  stream->write(ByteView(answer));
                  stream->finish();
                });
}

}  // namespace litefs
