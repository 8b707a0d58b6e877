#include "node/core/node_file.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/stored_format.h"
#include "base/words.h"
#include "changelog/page_codec.h"
#include "env/birth_time.h"
#include "env/process.h"
#include "node/authority/evidence.h"
#include "node/core/data_formats.h"

namespace litefs {
namespace {
constexpr size_t kNodeFileBytesMax = 16384;
constexpr size_t kReplicaUrlBytesMax = 512;
constexpr size_t kFollowerUrlBytesMax = 300;  // so that the file stays within the size that every release reads

// "another litefs (pid 42)"; without the number where it cannot be read.
std::string holder_of(File& lock) {
  uint8_t text[16];
  Result<size_t> n = lock.read_at(0, text);
  std::string pid(text, text + (n.ok() ? n.value() : 0));
  const size_t digits = pid.find_first_not_of("0123456789");
  if (digits == 0 || digits == std::string::npos) return "another litefs";
  return "another litefs (pid " + pid.substr(0, digits) + ")";
}
bool may_be_noted(const std::string& url) {
  return !url.empty() && url.size() <= kReplicaUrlBytesMax && url.find_first_of(" \t\r\n") == std::string::npos;
}

std::string sum_of(const std::string& lines) { return hex16(page_hash(0, as_bytes(lines)).value); }

std::string born_line(const File& file) { return "\nborn " + std::to_string(birth_time_ns(file)) + "\n"; }
Result<std::string> inode_line(File& file) {
  const FileInfo info = TRY(file.info());
  return "inode " + std::to_string(info.device) + ":" + std::to_string(info.inode);
}
}  // namespace

Result<std::unique_ptr<NodeFile>> NodeFile::open(FileSystem& files, const std::string& data_dir, Random& random) {
  TRY(files.make_directories(data_dir));
  auto node = std::unique_ptr<NodeFile>(new NodeFile(files, data_dir));
  std::unique_ptr<File> lock_file = TRY(files.open(data_dir + "/lock", OpenMode::kCreate));
  Status locked = lock_file->try_lock(0, 1, LockKind::kExclusive);
  if (!locked.ok()) {
    if (locked.error().code() != ErrorCode::kBusy) return locked.error();
    return Error(ErrorCode::kBusy, holder_of(*lock_file) + " runs on the data directory " + data_dir);
  }
  node->lock_ = std::move(lock_file);
  TRY(check_data_formats(files, data_dir));
  const bool is_new = !TRY(files.exists(node->path_));
  if (!is_new) TRY(node->read());
  // The process id is only for messages of other processes. On a full disk it may be missing.
  const std::string pid = std::to_string(process_id()) + "\n";
  Status noted = node->lock_->truncate(0);
  if (noted.ok()) static_cast<void>(node->lock_->write_at(0, as_bytes(pid)).ok());
  if (is_new) TRY(node->change([&](Identity& identity) { identity.node = NodeId{random.nonzero_u64()}; }));
  TRY(upgrade_data_formats(files, data_dir));
  return node;
}

Status NodeFile::check(FileSystem& files, const std::string& data_dir) {
  TRY(cluster_of(files, data_dir));
  return {};
}

Result<NodeFile::Identity> NodeFile::peek(FileSystem& files, const std::string& data_dir) {
  const std::string path = data_dir + "/node";
  if (!TRY(files.exists(path))) return Identity();
  const Bytes text = TRY(files.read_all(path, kNodeFileBytesMax));
  return parse(std::string(text.begin(), text.end()), path);
}

Result<uint64_t> NodeFile::cluster_of(FileSystem& files, const std::string& data_dir) {
  return TRY(peek(files, data_dir)).cluster;
}

Result<bool> NodeFile::has_own_epoch(FileSystem& files, const std::string& data_dir) {
  const Identity identity = TRY(peek(files, data_dir));
  return identity.node != NodeId() && identity.epoch_of == identity.node;
}

// Closing would leave the lock to a forked process that has a copy of the descriptor.
NodeFile::~NodeFile() {
  if (lock_) static_cast<void>(lock_->try_lock(0, 1, LockKind::kNone).ok());
}

Status NodeFile::read() {
  const Bytes bytes = TRY(files_.read_all(path_, kNodeFileBytesMax));
  const std::string text(bytes.begin(), bytes.end());
  const Identity identity = TRY(parse(text, path_));
  const std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kReadOnly));
  const std::string born = born_line(*file), inode = TRY(inode_line(*file));
  const auto has = [&](const std::string& lines) { return text.find(lines) != std::string::npos; };
  last_place_ = {.url = identity.url,
                 .boot = identity.boot,
                 .is_copy = has("\nborn ") && !has(born),
                 .is_same_file = has(inode + born),
                 .promoted = identity.promoted,
                 .configured = identity.configured};
  MutexLock lock(mutex_);
  identity_ = identity;
  return {};
}

Result<NodeFile::Identity> NodeFile::parse(const std::string& text, const std::string& path) {
  Identity identity;
  Words in(text);
  std::string key, value, sum;
  bool known = false;
  auto corrupt = [&](const std::string& why) {
    return Error(ErrorCode::kCorrupt,
                 path + ": " + why + ". Without the file, the node keeps its databases and joins under a new id");
  };
  while (in.word(key).word(value)) {
    if (key == "litefs-node") {
      if (value != "1") return written_by_later_release(path + " (format version " + value + ")");
      known = true;
    } else if (key == "sum") {
      sum = value;
    } else if (key == "node" || key == "cluster" || key == "epoch-of" || key == "replaces") {
      const Result<uint64_t> id = parse_hex16(value);
      if (!id.ok()) return corrupt(id.error().message());
      (key == "node"       ? identity.node.value
       : key == "cluster"  ? identity.cluster
       : key == "epoch-of" ? identity.epoch_of.value
                           : identity.replaced_cluster) = id.value();
    } else if (key == "epoch" || key == "synced" || key == "restored" || key == "overtaken") {
      if (value.find_first_not_of("0123456789") != std::string::npos || value.size() > 18)
        return corrupt(key + " '" + value + "'");
      (key == "epoch"      ? identity.epoch
       : key == "synced"   ? identity.synced
       : key == "restored" ? identity.restored
                           : identity.overtaken)
          .value = std::stoull(value);
    } else if (key == "stamp") {
      identity.stamp = std::strtoull(value.c_str(), nullptr, 10);
    } else if (key == "primary") {
      identity.promoted = value;
    } else if (key == "configured") {
      identity.configured = value;
    } else if (key == "superseded") {
      identity.is_superseded = true;
    } else if (key == "replica") {
      identity.replicas.push_back(value);
    } else if (key == "follower") {
      const Result<uint64_t> id = parse_hex16(value.substr(0, value.find('@')));
      if (!id.ok()) return corrupt(id.error().message());
      identity.followers.peers.push_back({.node = NodeId{id.value()}, .url = value.substr(value.find('@') + 1)});
    } else if (key == "stopped") {
      identity.followers.stopped_wall_ms = std::max(std::strtoll(value.c_str(), nullptr, 10), 0LL);
    } else if (key == "url" || key == "boot") {
      (key == "url" ? identity.url : identity.boot) = value;
    }
  }
  if (!known || identity.node.value == 0) return corrupt("it does not say which node this is");
  if (!sum.empty() && sum != sum_of(identity.promises())) return corrupt("it does not fit its checksum");
  return identity;
}

std::string NodeFile::Identity::promises() const {
  return "node " + hex16(node.value) + "\ncluster " + hex16(cluster) + "\nepoch " + std::to_string(epoch.value) +
         "\nepoch-of " + hex16(epoch_of.value) + "\nsynced " + std::to_string(synced.value) + "\n";
}

Status NodeFile::change(const std::function<void(Identity&)>& edit) {
  MutexLock writing(writing_);
  Identity identity;
  {
    MutexLock lock(mutex_);
    identity = identity_;
    edit(identity);
    if (identity == identity_) return {};
  }
  if (std::max(identity.epoch, identity.overtaken).value > kEpochMax)
    return Error(ErrorCode::kInvalid, "an epoch of " + std::to_string(identity.epoch.value));
  std::string text = "litefs-node 1\nsum " + sum_of(identity.promises()) + "\n" + identity.promises();
  if (!identity.promoted.empty()) {
    text += "primary " + identity.promoted + "\nconfigured " + identity.configured + "\n";
  }
  if (identity.stamp != 0) text += "stamp " + std::to_string(identity.stamp) + "\n";
  if (identity.restored != Epoch()) text += "restored " + std::to_string(identity.restored.value) + "\n";
  if (identity.overtaken != Epoch()) text += "overtaken " + std::to_string(identity.overtaken.value) + "\n";
  if (identity.replaced_cluster != 0) text += "replaces " + hex16(identity.replaced_cluster) + "\n";
  if (identity.is_superseded) text += "superseded 1\n";
  for (const std::string& replica : identity.replicas) text += "replica " + replica + "\n";
  for (const LeasePeer& peer : identity.followers.peers)
    text += "follower " + hex16(peer.node.value) + "@" + peer.url + "\n";
  if (identity.followers.stopped_wall_ms != 0)
    text += "stopped " + std::to_string(identity.followers.stopped_wall_ms) + "\n";
  if (may_be_noted(identity.url)) text += "url " + identity.url + "\n";
  if (may_be_noted(identity.boot)) text += "boot " + identity.boot + "\n";
  TRY(files_.replace_atomically(path_, [&](File& file) -> Status {
    const std::string inode = TRY(inode_line(file));
    return file.write_at(0, as_bytes(text + inode + born_line(file)));
  }));
  MutexLock lock(mutex_);
  identity_ = identity;
  return {};
}

NodeId NodeFile::node() {
  MutexLock lock(mutex_);
  return identity_.node;
}

uint64_t NodeFile::cluster() {
  MutexLock lock(mutex_);
  return identity_.cluster;
}

Epoch NodeFile::epoch() {
  MutexLock lock(mutex_);
  return identity_.epoch;
}

EpochsSeen NodeFile::epochs() {
  MutexLock lock(mutex_);
  return {identity_.epoch, identity_.epoch_of, identity_.synced, identity_.stamp};
}

Status NodeFile::set_place(NodeId node, const NotedPlace& place) {
  return change([&](Identity& identity) {
    identity.node = node;
    identity.url = place.url;
    identity.boot = place.boot;
    if (identity.promoted != place.promoted || place.promoted.empty()) identity.is_superseded = false;
    identity.promoted = place.promoted;
    if (!place.promoted.empty()) identity.configured = place.configured;
  });
}

Status NodeFile::set_cluster(uint64_t cluster) {
  return change([&](Identity& identity) {
    if (identity.cluster != 0 && identity.cluster != cluster) identity.synced = identity.overtaken = Epoch();
    identity.cluster = cluster;
  });
}

Status NodeFile::join(uint64_t cluster, Epoch epoch) {
  return change([&](Identity& identity) {
    identity.cluster = cluster;
    identity.epoch = epoch;
    identity.epoch_of = NodeId();
    identity.synced = identity.overtaken = Epoch();
  });
}

void NodeFile::Identity::raise(Epoch to, NodeId of) {
  if (to > epoch || (to == epoch && epoch_of == NodeId())) epoch_of = of;
  epoch = std::max(epoch, to);
}

Status NodeFile::raise_epoch(Epoch epoch, NodeId of) {
  return change([&](Identity& identity) { identity.raise(epoch, of); });
}

Status NodeFile::raise_synced(Epoch epoch) {
  return change([&](Identity& identity) {
    identity.raise(epoch, NodeId());
    identity.synced = std::max(identity.synced, epoch);
    identity.restored = Epoch();
  });
}

Status NodeFile::raise_stamp(int64_t wall_ms) {
  return change(
      [&](Identity& identity) { identity.stamp = std::max(identity.stamp + 1, static_cast<uint64_t>(wall_ms)); });
}

Status NodeFile::drop_stamp() {
  return change([](Identity& identity) { identity.stamp = std::min(identity.stamp, kForgetfulStamp); });
}

Status NodeFile::set_restored(Epoch epoch, uint64_t replaced_cluster) {
  return change([&](Identity& identity) {
    identity.restored = epoch;
    identity.replaced_cluster = replaced_cluster;
  });
}

Epoch NodeFile::restored_epoch() {
  MutexLock lock(mutex_);
  return identity_.restored;
}

uint64_t NodeFile::replaced_cluster() {
  MutexLock lock(mutex_);
  return identity_.replaced_cluster;
}

uint64_t NodeFile::cluster_of_lease(uint64_t cluster) {
  MutexLock lock(mutex_);
  return cluster != 0 && cluster == identity_.replaced_cluster ? identity_.cluster : cluster;
}

std::string NodeFile::promoted() {
  MutexLock lock(mutex_);
  return identity_.promoted;
}

Status NodeFile::set_promoted(const std::string& primary, const std::string& configured, Epoch epoch) {
  if (!may_be_noted(primary)) return Error(ErrorCode::kInvalid, "another node names no URL of its own");
  return change([&](Identity& identity) {
    identity.promoted = primary;
    identity.configured = configured;
    identity.is_superseded = false;
    identity.raise(epoch, primary == kSelf ? identity.node : NodeId());
  });
}

Status NodeFile::set_superseded(const std::string& primary, const std::string& configured, Epoch epoch, NodeId by) {
  if (!may_be_noted(primary)) return Error(ErrorCode::kInvalid, "'" + primary + "' is no URL of a node");
  return change([&](Identity& identity) {
    identity.promoted = primary;
    identity.configured = configured;
    identity.is_superseded = true;
    identity.raise(epoch, by);
  });
}

bool NodeFile::is_superseded() {
  MutexLock lock(mutex_);
  return identity_.is_superseded;
}

Status NodeFile::set_overtaken_by(Epoch epoch) {
  return change([&](Identity& identity) { identity.overtaken = epoch; });
}

Epoch NodeFile::overtaken_by() {
  MutexLock lock(mutex_);
  return identity_.overtaken;
}

std::vector<std::string> NodeFile::replicas() {
  MutexLock lock(mutex_);
  return identity_.replicas;
}

Status NodeFile::set_replicas(std::vector<std::string> urls) {
  std::erase_if(urls, [](const std::string& url) { return !may_be_noted(url); });
  if (urls.size() > kReplicasMax) urls.resize(kReplicasMax);
  return change([&](Identity& identity) { identity.replicas = urls; });
}

LastFollowers NodeFile::followers() {
  MutexLock lock(mutex_);
  return identity_.followers;
}

Status NodeFile::set_followers(LastFollowers followers) {
  std::erase_if(followers.peers, [](const LeasePeer& peer) {
    return !may_be_noted(peer.url) || peer.url.size() > kFollowerUrlBytesMax;
  });
  if (followers.peers.size() > kReplicasMax) followers.peers.resize(kReplicasMax);
  if (followers.peers.empty()) followers.stopped_wall_ms = 0;
  return change([&](Identity& identity) { identity.followers = followers; });
}

Status NodeFile::note_replica(const std::string& url) {
  return change([&](Identity& identity) {
    std::vector<std::string>& replicas = identity.replicas;
    if (!may_be_noted(url) || std::find(replicas.begin(), replicas.end(), url) != replicas.end()) return;
    if (replicas.size() == kReplicasMax) replicas.erase(replicas.begin());
    replicas.push_back(url);
  });
}

}  // namespace litefs
