// What a node knows when it has to decide who leads and whose data wins (decide.h).
//
// Whoever gathers evidence draws no conclusion from it. A source that has not been asked, or has not answered, is
// unknown, which is never the same as empty.
//
// Thread rule: plain values.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/authority/roster.h"
#include "repl/wire.h"

namespace litefs {

enum class Presence { kUnknown, kAbsent, kPresent };

// Of a database that a node has had, and of which it knows nothing now. Epoch 0 is of no primary.
inline constexpr Position kUnknownPosition{Epoch{0}, TxId{1}, Checksum{0}};

// The stamp (disk.h) of a node that has lost a database, and has got it back only from the backup.
inline constexpr uint64_t kForgetfulStamp = 1;

// What a disk holds.
enum class Holdings {
  kNothing,
  kFiles,    // databases that no primary has had
  kHistory,  // a database of a cluster
};
Holdings holdings_of(const std::vector<wire::DatabaseHeld>& databases);
// The same for equal names with equal contents, in any order.
Checksum digest_of(const std::vector<wire::DatabaseHeld>& databases);

// What one node says of its disk.
struct Witness {
  std::string url{};
  std::optional<wire::Welcome> answer{};  // nothing: it is unknown
  Holdings holdings = Holdings::kNothing;
  std::vector<wire::DatabaseHeld> databases{};  // of a survey. Id zero: it cannot be read there now
  std::string refusal{};                        // why it gives no answer although it runs
  std::string promoted{};                       // as wire::Hello has it
  bool is_waited_for = false;                   // its answer may still come
};

// Who is primary, in place of a URL: this node.
inline constexpr const char* kSelf = "self";

// Where DATA/node was written (node/core/node_file.h). Releases before 0.2.0 note nothing.
struct NotedPlace {
  std::string url{};
  std::string boot{};
  bool is_copy = false;       // the file was born later than its content says
  bool is_same_file = false;  // it has the same device and inode, too
  std::string promoted{};     // the keys `primary` and `configured`
  std::string configured{};
};

// The replicas that could be promoted, and were connected when a static primary's last run ended.
struct LastFollowers {
  std::vector<LeasePeer> peers{};
  int64_t stopped_wall_ms = 0;  // 0: that run has not stopped in order

  bool operator==(const LastFollowers&) const = default;
};

struct DiskEvidence {
  NotedPlace last{};
  std::string boot{};                  // the machine's present one
  Presence meta = Presence::kUnknown;  // the folder
  Epoch overtaken_by{};  // of a generation that another node of this cluster has begun, as the backup has told
  // The node has been the primary, has handed off to nobody, and has seen no other holder since.
  bool was_last_holder = false;
  std::string pledge{};  // as outage.h has it. Empty: the node has none
  LastFollowers followers{};
  int64_t started_wall_ms = 0;  // of this run
  // Why cluster.first-data lets this node begin no cluster (node/core/traces.h). Empty: it does, or is not set.
  std::string beginning_obstacle{};
};

struct LeaseEvidence {
  uint64_t cluster = 0;        // that its note names; 0: no primary has left one
  Roster roster{};             // from the note, or this node's copy
  bool has_lost_note = false;  // so that copy may be outdated
  std::string holder{};        // the URL of another node that holds it
  std::string trouble{};       // why it is unknown; empty: it has been read
  bool was_released = false;   // by the primary of `roster`, so its term has ended
  Epoch resumable{};           // the last epoch whose primary has asked this node in order to resume (outage.h)
  std::string trace{};         // as LeaseState has it
};

struct BackupEvidence {
  Presence presence = Presence::kUnknown;
  uint64_t cluster = 0;
  Epoch epoch{};  // of the last uploader
  NodeId node{};  // that uploader
  bool has_databases = false;
  Presence later_commits = Presence::kUnknown;  // whether it has commits that this node lacks
  std::string later_commit{};                   // one of them, for people
  // Why an attempt to learn more has failed. Empty: there has been none.
  std::string trouble{};
  bool is_damaged = false;  // the trouble lasts: waiting does not help
};

enum class Occasion {
  kDisk,          // the node finds out which node it is
  kRestore,       // a data directory meets the backup, before the node runs
  kStart,         // the node chooses its first role, or takes its static lease back
  kPromotion,     // an operator wants the static lease for this node, whose primary is not connected
  kElection,      // the node has got the lease
  kUpload,        // the primary takes the backup over
  kAnnouncement,  // another node says that it is the primary
  kPromise,       // a candidate asks for a promise
  kOutage,        // the bucket that has the lease does not answer
};

struct Evidence {
  Occasion occasion;
  const Options& options;
  Witness self{};             // always has an answer
  bool is_restored = false;   // the disk is from a backup, and has followed no primary since
  bool is_forced = false;     // by `litefs promote --force`
  bool is_displaced = false;  // the backup has been taken from this node while it was uploading
  bool is_resumed = false;    // the primary has begun during an outage, and has not read the backup
  bool has_standby = false;   // an application is to run on the primary alone
  // In which the node would lead. In an election the peers have been asked to promise it; 0: for no promise. At a
  // promise: above which the generation begins that this node's restore calls for.
  Epoch epoch{};

  std::vector<Witness> peers{};
  bool has_asked = false;   // the peers
  bool has_waited = false;  // the short wait for silent peers is over
  // Whether the last primary has stopped in order, and has sent this node everything.
  bool has_last_primarys_end = false;

  DiskEvidence disk{};
  LeaseEvidence lease{};
  BackupEvidence backup{};
};

}  // namespace litefs
