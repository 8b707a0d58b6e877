// DATA/lock and DATA/node: the locks of a data directory, and the node's identity.
//
// Byte 0 of DATA/lock is locked (OFD) by the process that runs the node. The file holds that process's id as decimal
// text and a line end. Byte kDirectoryInUseByte is locked, shared, by all processes that may have the databases open
// through liblitefs (embed/node_access.h). Thread rule: any thread.
//
// DATA/node is text, one "key value" a line, replaced atomically:
//
//   litefs-node  1
//   sum          16 hex digits: a hash of the next five values; missing before 0.4.0
//   node         16 hex digits
//   cluster      16 hex digits; 0: it has joined none yet
//   epoch        decimal: the highest seen or promised
//   epoch-of     16 hex digits: the node whose epoch that is; 0: not known
//   synced       decimal: the last epoch of whose primary this node had all that it began with
//   stamp        decimal: rises while the node has all that its primary has (node/authority/disk.h); may be missing
//   restored     decimal: a primary that begins with this data begins a generation, above this epoch. Missing once
//                the node has had all of a primary
//   replaces     16 hex digits: a cluster without data, whose lease this cluster takes; may be missing
//   primary      "self" or a URL: who is the primary since a promotion; missing: the one that the configuration names
//   configured   what the configuration said of the primary then (node/authority/disk.h)
//   superseded   1: this node was the primary, and has found in its backup that another one is; else missing
//   overtaken    decimal: the epoch of a later generation that the backup has, by another node of the cluster
//   replica      the URL of another node that is, or was, a replica; any number of them
//   follower     ID@URL of a candidate that is connected to this static primary; any number of them
//   stopped      decimal: when that primary has stopped in order, in ms since 1970; else missing
//   url          at which the node runs; missing with the static lease. This and the next three are its place
//   boot         the machine's boot id
//   inode        DEVICE:INODE of this very file, when it was written
//   born         decimal: this very file's birth time in ns; 0: its file system tells none
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/types.h"
#include "env/clock.h"
#include "env/file.h"
#include "node/authority/evidence.h"
#include "repl/session_interfaces.h"

namespace litefs {

inline constexpr uint64_t kDirectoryInUseByte = 1;
// In the data directory: where processes that do not run the node reach the one that does (lib/embed).
inline constexpr const char* kIpcSocketName = "clients.sock";

class NodeFile {
 public:
  static constexpr size_t kReplicasMax = 16;

  // Makes the directory, takes its lock (kBusy: another litefs runs on it, and which), reads or makes the identity.
  // Checks and upgrades the directory's formats (data_formats.h).
  static Result<std::unique_ptr<NodeFile>> open(FileSystem& files, const std::string& data_dir, Random& random);
  ~NodeFile();
  // Reads the identity as open() does, without the lock. Changes nothing.
  static Status check(FileSystem& files, const std::string& data_dir);
  // The same, and answers the cluster's id. 0: the directory has none yet.
  static Result<uint64_t> cluster_of(FileSystem& files, const std::string& data_dir);
  // The same, and answers whether the last epoch that the directory has seen is its own node's.
  static Result<bool> has_own_epoch(FileSystem& files, const std::string& data_dir);

  NodeId node();
  uint64_t cluster();
  Epoch epoch();
  EpochsSeen epochs();
  // As found at the start.
  NotedPlace last_place() const { return last_place_; }
  // Durable when they return.
  // Only before any other thread has asked for node().
  Status set_place(NodeId node, const NotedPlace& place);
  Status set_cluster(uint64_t cluster);
  // For a node without databases: leaves its previous cluster, whose epochs mean nothing in the new one.
  Status join(uint64_t cluster, Epoch epoch);
  // No effect when `epoch` is lower, or is known to be another node's.
  Status raise_epoch(Epoch epoch, NodeId of);
  Status raise_synced(Epoch epoch);
  // To that time, or by one if the clock has gone back.
  Status raise_stamp(int64_t wall_ms);
  // To kForgetfulStamp, if there is a stamp.
  Status drop_stamp();

  // The keys `restored` and `replaces`; 0 for none. The epoch is not told to a primary, so a node that has restored
  // only because nobody answered follows a living cluster as any replica does.
  Status set_restored(Epoch epoch, uint64_t replaced_cluster);
  Epoch restored_epoch();
  uint64_t replaced_cluster();
  // Which cluster a lease is of, for this node, if its note names `cluster`.
  uint64_t cluster_of_lease(uint64_t cluster);

  // Who has been made the primary while nodes ran: kSelf or a URL. Empty: nobody has.
  std::string promoted();
  Status set_promoted(const std::string& primary, const std::string& configured, Epoch epoch);
  // The same, where only the backup has told of that primary, the node `by`. `primary` is where it may be found.
  Status set_superseded(const std::string& primary, const std::string& configured, Epoch epoch, NodeId by);
  bool is_superseded();
  // The key `overtaken`; 0 for none. That epoch is not taken: with it, this node's data would outrank the later one.
  Status set_overtaken_by(Epoch epoch);
  Epoch overtaken_by();
  // Other nodes: of a primary its last replicas, of a replica the others of its primary.
  std::vector<std::string> replicas();
  Status note_replica(const std::string& url);
  Status set_replicas(std::vector<std::string> urls);
  // The keys `follower` and `stopped`.
  LastFollowers followers();
  Status set_followers(LastFollowers followers);

 private:
  struct Identity {
    NodeId node;
    uint64_t cluster = 0;
    Epoch epoch;
    NodeId epoch_of;
    Epoch synced;
    uint64_t stamp = 0;
    Epoch restored;
    Epoch overtaken;
    uint64_t replaced_cluster = 0;
    std::string promoted;  // empty: nobody
    std::string configured;
    bool is_superseded = false;
    std::vector<std::string> replicas;
    LastFollowers followers;
    std::string url;
    std::string boot;

    bool operator==(const Identity&) const = default;
    void raise(Epoch to, NodeId of);
    // The lines that say who the node is, and what it has promised.
    std::string promises() const;
  };
  NodeFile(FileSystem& files, const std::string& data_dir) : files_(files), path_(data_dir + "/node") {}
  // Stores what `edit` makes of the identity, if that is another one.
  Status change(const std::function<void(Identity&)>& edit);
  Status read();
  // Without the file the identity is empty.
  static Result<Identity> peek(FileSystem& files, const std::string& data_dir);
  static Result<Identity> parse(const std::string& text, const std::string& path);

  FileSystem& files_;
  const std::string path_;
  NotedPlace last_place_;
  std::unique_ptr<File> lock_;  // null: held by another
  Mutex writing_;               // before mutex_, which is not held over I/O: the loop asks
  Mutex mutex_;
  Identity identity_ GUARDED_BY(mutex_);
};

}  // namespace litefs
