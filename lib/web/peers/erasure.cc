#include "web/peers/erasure.h"

#include "base/file_choice.h"
#include "base/text.h"
#include "db/database.h"
#include "db/files/new_database.h"
#include "db/kept/kept_copies.h"
#include "db/lifecycle/removal.h"
#include "db/state/history.h"
#include "db/store.h"
#include "env/directory_tree.h"
#include "node/cluster/identity.h"
#include "node/core/feed_control.h"
#include "node/core/files_control.h"
#include "node/node.h"
#include "node/status_reporter.h"
#include "repl/replica_connector.h"

namespace litefs {
namespace {

constexpr int64_t kErasureDialMaxMs = 5000;
constexpr int64_t kErasureAnswerMaxMs = 60'000;
constexpr std::chrono::milliseconds kErasureLookEvery{50};
constexpr std::chrono::seconds kDeletionWaitMax{5};
constexpr size_t kErasureAnswerBytesMax = 1u << 20;
constexpr size_t kHexDigits = 16;

Result<ErasureAnswer> parse_erasure_answer(ByteView bytes) {
  ByteReader in(bytes, "the answer");
  ErasureAnswer answer;
  answer.node.value = TRY(in.le64());
  answer.has_known = TRY(in.u8()) != 0;
  answer.error = TRY(in.string(kErasureAnswerBytesMax));
  answer.hostname = TRY(in.string(kErasureAnswerBytesMax));
  answer.trace = TRY(in.string(kErasureAnswerBytesMax));
  for (uint64_t left = TRY(in.varint()); left != 0; --left) {
    LeasePeer& other = answer.others.emplace_back();
    other.node.value = TRY(in.le64());
    other.hostname = TRY(in.string(kErasureAnswerBytesMax));
    other.url = TRY(in.string(kErasureAnswerBytesMax));
  }
  return answer;
}

Status check_erasable(Node& node, const Erasure& erasure) {
  if (node.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  const std::shared_ptr<Database> database = node.store().find(erasure.name);
  const TxId here = database ? database->position().txid : TxId();
  if (erasure.deletion != TxId() && here > erasure.deletion)
    return Error(ErrorCode::kExists, "'" + erasure.name + "' has been made again meanwhile");
  if (database) TRY(database->removal().check_deleted());
  if (here < erasure.deletion && node.options().filter.takes(erasure.name))
    return Error(ErrorCode::kExists, "it has not received the deletion yet");
  if (!database && node.environment().files.info(DatabasePaths(node.options().data_dir, erasure.name).database()).ok())
    return Error(ErrorCode::kExists, "'" + erasure.name + "' is there, and is no database of the node");
  return {};
}

Result<bool> erase_as_asked(Node& node, const std::string& line, Erasure& erasure) {
  if (!line.starts_with(hex16(node.node_file().cluster())) || line.size() <= 2 * kHexDigits ||
      !read_number(line.substr(kHexDigits, kHexDigits), 16, erasure.deletion.value)) {
    return Error(ErrorCode::kInvalid, "it is of another cluster");
  }
  erasure.name = line.substr(2 * kHexDigits);
  TRY(check_database_name(erasure.name));
  TRY(check_erasable_soon(node, erasure));
  return erase_on_node(node, erasure);
}

Result<bool> has_file_of(FileSystem& files, const KeptCopy& batch, const std::string& database) {
  for (const FileBelow& file : TRY(list_tree(files, batch.path))) {
    // The files of a further directory of files.dir lie below "@NAME".
    const std::string below = file.name.substr(file.name.starts_with('@') ? file.name.find('/') + 1 : 0);
    if (may_be_file_of(database, file.name) || may_be_file_of(database, below)) return true;
  }
  return false;
}

// An archive that has been begun anew knows no name of the former one, which may be in the log and in kept copies.
Status check_not_in_files(Node& node, const Erasure& erasure) {
  const NodeEnvironment& env = node.environment();
  const std::shared_ptr<Database> archive = node.store().find(kArchiveName);
  if (env.keeper) {
    TRY(env.keeper->check_never_stored(erasure.name, {.is_cancelled = erasure.is_cancelled}));
  } else if (archive && archive->exists()) {
    return Error(ErrorCode::kExists, "without files.dir the node cannot search the archive");
  }
  for (const KeptCopy& copy : TRY(list_kept_copies(env.files, node.options().data_dir))) {
    const bool has_file = copy.kind == KeptCopy::Kind::kFiles && TRY(has_file_of(env.files, copy, erasure.name));
    if (has_file || copy.name.starts_with(kArchiveName))
      return Error(ErrorCode::kExists, "the kept copy " + copy.id + " is yours to remove");
  }
  const std::optional<Position> oldest = archive ? TRY(archive->history().oldest()) : std::nullopt;
  if (!oldest) return {};
  const std::unique_ptr<LogCursor> cursor = TRY(archive->history().read_after(*oldest));
  for (bool is_first = true; TRY(cursor->next()); is_first = false) {
    if (!is_first && (TRY(RecordReader::open(cursor->record())).header().flags & RecordHeader::kDrop) != 0)
      return Error(ErrorCode::kExists, "the change log has a deleted archive, for data.retention");
  }
  return {};
}

}  // namespace

std::string trace_in_files(Node& node, const Erasure& erasure) {
  const Status absent = erasure.name == kArchiveName ? Status() : check_not_in_files(node, erasure);
  return absent.ok() ? "" : "on " + node.options().hostname + ", " + absent.error().message();
}

Status check_erasable_soon(Node& node, const Erasure& erasure) {
  const NodeEnvironment& env = node.environment();
  const std::string path = DatabasePaths(node.options().data_dir, erasure.name).database();
  for (const auto until = env.runtime.now() + kDeletionWaitMax;; env.runtime.sleep_for(kErasureLookEvery)) {
    Status erasable = check_erasable(node, erasure);
    const bool may_come = erasure.deletion != TxId() || is_known_absent(env.files, path);
    if (erasable.ok() || !may_come || env.runtime.now() >= until || erasure.is_cancelled()) return erasable;
  }
}

// The log goes before the feed, which would read it again.
Result<bool> erase_on_node(Node& node, const Erasure& erasure) {
  TRY(check_erasable(node, erasure));
  const NodeEnvironment& env = node.environment();
  const std::string& data_dir = node.options().data_dir;
  const Result<bool> had_copies = erase_kept_copies(env.files, data_dir, erasure.name);
  const std::shared_ptr<Database> database = node.store().find(erasure.name);
  if (database) TRY(database->removal().erase_history());
  const auto remove_feed = [&]() -> Status {
    const std::string feed = data_dir + "/changes/" + escape_database_name(erasure.name);
    if (!TRY(env.files.exists(feed))) return {};
    TRY(env.files.remove_if_there(feed + "/state"));  // without it, the other files mean nothing
    for (const std::string& path : TRY(paths_in(env.files, feed))) TRY(env.files.remove_if_there(path));
    TRY(env.files.remove_if_there(feed));
    return env.files.sync_directory(directory_of(feed));
  };
  TRY(env.feeds ? env.feeds->while_closed(erasure.name, remove_feed) : remove_feed());
  const bool has_known = TRY(had_copies) || (database && database->position() != Position());
  if (has_known) env.log.info("database erased").kv("database", erasure.name);
  return has_known;
}

std::vector<LeasePeer> known_nodes(Node& node) {
  const Options& options = node.options();
  std::vector<LeasePeer> nodes;
  for (const PeerStatus& peer : node.reporter().status().peers)
    nodes.push_back({peer.node_id, peer.hostname, peer.url});
  // A node that has lost its disk has another id at the same URL.
  for (const Roster::Node& member : stored_roster(node.environment().files, options).nodes) {
    if (member.peer.node != node.node_file().node())
      nodes.push_back(member.peer.url.empty() ? member.peer : LeasePeer{.url = member.peer.url});
  }
  std::vector<std::string> urls = node.node_file().replicas();
  urls.insert(urls.end(), options.lease.raft.peers.begin(), options.lease.raft.peers.end());
  for (const std::string& url : urls) nodes.push_back({.url = url});
  return nodes;
}

Result<ErasureAnswer> ask_to_erase(Node& node, const std::string& url, const Erasure& erasure) {
  const std::string address = TRY(address_of_url(url));
  const std::unique_ptr<EventLoop> loop = node.environment().runtime.make_loop(node.environment().log);
  Bytes received;
  Status ended;
  const auto end = [&](const Status& why) {
    if (ended.ok()) ended = why;
    loop->stop();
  };
  std::unique_ptr<Stream> stream;
  const auto connected = [&](Result<std::unique_ptr<Stream>> made) {
    if (!made.ok()) return end(made.error());
    stream = std::move(made).value();
    const auto take = [&](ByteView data) {
      if (received.size() < kErasureAnswerBytesMax) ByteWriter(received).bytes(data);
    };
    stream->start({.on_data = take, .on_closed = end});
    stream->write(ByteView(kErasePreface));
    stream->write(as_bytes(hex16(node.node_file().cluster()) + hex16(erasure.deletion.value) + erasure.name + "\n"));
  };
  const std::unique_ptr<Dial> dial = loop->connect_to_node(address, kErasureDialMaxMs, connected);
  int64_t waited_ms = 0;
  const std::unique_ptr<Timer> watch = loop->timer([&] {
    if ((waited_ms += kErasureLookEvery.count()) > kErasureAnswerMaxMs || erasure.is_cancelled())
      end(Error(ErrorCode::kTimedOut, "no answer in time"));
  });
  watch->start(kErasureLookEvery.count(), kErasureLookEvery.count());
  loop->run();
  if (!received.empty()) return parse_erasure_answer(received);
  TRY(ended);
  return Error(ErrorCode::kUnavailable, "it gives no answer: it starts or stops");
}

Bytes answer_erasure(Node& node, const std::string& line, std::function<bool()> is_cancelled) {
  Erasure erasure{.is_cancelled = std::move(is_cancelled)};
  const Result<bool> done = erase_as_asked(node, line, erasure);
  const std::vector<LeasePeer> others = done.ok() ? known_nodes(node) : std::vector<LeasePeer>();
  Bytes answer;
  ByteWriter out(answer);
  out.le64(node.node_file().node().value);
  out.u8(done.ok() && done.value() ? 1 : 0);
  out.string(done.ok() ? "" : done.error().message());
  out.string(node.options().hostname);
  out.string(done.ok() ? trace_in_files(node, erasure) : "");
  out.varint(others.size());
  for (const LeasePeer& other : others) {
    out.le64(other.node.value);
    out.string(other.hostname);
    out.string(other.url);
  }
  return answer;
}

}  // namespace litefs
