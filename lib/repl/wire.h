// The replication protocol: what a replica and its primary say to each other, byte by byte. wire_version.h has its
// versions, and how two nodes agree on one.
//
// Notation: u8, u32, u64 little-endian; v a varint (base/bytes.h); str = v length, that many bytes;
// pos = v epoch, v txid, u64 checksum. A frame's fields stand in the order given, without padding.
//
// PREFACE. Both sides begin with the 8 bytes f1 6c 69 74 65 66 73 0a ("\xf1" "litefs" "\n"), which
// no HTTP request and no TLS handshake starts with, so one port can serve them all. Then frames:
//
//     u32 length of the payload; u8 type; payload
//
// A type has a maximum of its own (frame_payload_max); kFramePayloadMax holds for all. A type that
// the reader does not know is skipped when its highest bit is set, else it ends the connection:
// later versions put what may be ignored into 0x80 … 0xff. At the end of a frame marked (+) unknown
// bytes are ignored, so that later versions can add fields; in every other frame they are an error.
//
// FRAMES, by type; "r" is the replica, "p" the primary:
//
//   01 HELLO (+) r→p
//        v version_min, v version_max, u8 kind (1 = replication, 2 = who is there, 3 = the sender is the
//        primary, 4 = survey, 5 = fetch), u64 cluster id (0: none yet), u64 node id, v highest epoch seen (from
//        kind 3 on: its own), str host name, str url where the sender is reached ("http://:PORT": at the address
//        that it comes from), u8 flags (1 = a candidate, 2 = a replica may feed it, 4 = a read replica), v count,
//        count × str glob of the databases that it wants (0: all); str the url of the node that a replica of the static
//        lease follows in place of the configured primary; str its region; any sharing (wire_relay.h); str a
//        candidate's durability (node/authority/voter_durability.h). Empty strings at the end are left out
//   02 DATABASES_HELD both ways
//        u8 flags (1 = the last page), v count, count × (str name, u64 database id, pos)
//   03 WELCOME (+) p→r
//        v version, u64 cluster id, u64 node id, v epoch, str host name, str url,
//        v wall clock ms, v highest epoch seen, u64 id of the node whose epoch that is ("seen of"), v the last epoch
//        with whose primary it was SYNCED, u64 its disk's stamp (node/authority/disk.h; 0: none); in answer to a
//        survey, str a candidate's durability as in HELLO; in answer to kind 2, u64 the digest of an elected lease
//        (node/cluster/stored_settings.h). Fields from the stamp on are left out if all the rest are 0 or empty
//   04 REFUSE (+) p→r
//        u8 code (RefuseCode), str text, str url of the primary ("" when unknown)
//   05 DATABASE p→r
//        v stream id, str name, u64 database id, u8 how, then
//        how 0 (continue): pos, after which records follow
//        how 1 (snapshot): u8 reason (SnapshotReason)
//        how 2 (unknown): nothing; the primary has no such database
//        how 3 (difference): u8 reason (SnapshotReason)
//   06 LOG p→r
//        v stream id, u8 flags (1 = begins a record, 2 = ends it, 4 = this record is committed,
//        8 = a commit TXID follows), with 1 and without 2: v record length, with 8: v commit TXID,
//        then a piece of the record
//   07 SNAPSHOT_BEGIN p→r
//        v stream id, pos the copy was begun at, v estimated bytes, and of the database there: v page
//        size (0: it has no pages), v size in pages
//   08 SNAPSHOT_DATA p→r
//        v stream id, bytes (opaque here)
//   09 SNAPSHOT_END p→r
//        v stream id, pos through which records must be applied until the copy is consistent
//   0a DATABASE_END p→r
//        v stream id, u8 reason (EndReason), str text
//   0b HEARTBEAT (+) both ways
//        v wall clock ms, v count, count × (v stream id, pos, v commit TXID ≤ the position's, v bytes of its
//        log that are still to be sent), v how many databases have not been begun yet, v 0 or 1 + count,
//        count × str url: where all other replicas are reached (0: as was said last); a replica sends count 0.
//        A replica whose disk is in trouble adds u8 1
//   0c ACK r→p
//        v count, count × (v stream id, v received TXID, v durable TXID ≤ received)
//   0d GOODBYE (+) both ways
//        u8 reason (GoodbyeReason), str text, str url of the new primary
//   0e SUMS_WANTED p→r
//        v stream id, u8 level (0 = a range sum a range, 1 = 256 page hashes a range), v count (1 to
//        4096 at level 0, to 64 at level 1), count × v range: the first as it is, each other less
//        the one before, at least 1; all below 2^24 (changelog/page_ranges.h)
//   0f SUMS r→p
//        v stream id, u8 level, v count (to 4096, to 64 × 256), count × u64, in the order asked for
//   10 DATABASE_REFUSED r→p
//        v stream id, str text
//   11 DATABASE_WANTED r→p
//        str name, u64 database id, pos
//   12 SOFTWARE (+) both ways: wire_version.h
//   13 TURN both ways: wire_turn.h
//   16 LOG_HELD both ways
//        v stream id, v last TXID of the record that is under way, v bytes (at least 1)
//   17 AHEAD both ways
//        v stream id, v offset, bytes (to 256 KiB; opaque to the replica, which sends none)
//   18 LOG_SPLICE p→r
//        v stream id, v count (1 to 32768), count × (v length of own bytes, v offset and v length (at least 1) of bytes
//        that came in AHEAD), str all own bytes. Those that are left over end the piece, which has up to 256 KiB
//   80 PERMISSIONS (+) p→r
//        v stream id, u32 uid, u32 gid, u32 mode (to 0777) of the primary's file; behind DATABASE, and when they change
//   81 to 83, and the kinds 4 and 5: wire_cluster.h
//   84 to 87, kind 6, and HELLO's flag 8: wire_relay.h
//
// COURSE. The replica sends preface, HELLO and all its databases at once. The primary answers its
// preface and WELCOME, or REFUSE and closes. (Kind 2 is answered by every node with WELCOME, whose epoch is 0 where it
// is no primary, and whose cluster is 0 where it has joined none; nothing follows. Kind 3 is answered likewise by a
// node of the same cluster, or without databases. That node has been replaced by now if it is a primary of a lower
// epoch, and takes no more writes. A replica follows the sender, or REFUSEs it and names the primary that it follows
// where that one is of a higher epoch.) Then it says in DATABASES_HELD what it has at this moment (id and position
// zero: it is there, but cannot be read now), so that the replica knows when it has all of that, and opens one small
// stream a database with DATABASE, whose stream id is new each time (it counts up from 1 and is never used again within
// a connection):
//
//   continue   LOG frames, without a gap, from the position on. The replica must stand there (or
//              have nothing, when it is the zero position).
//   snapshot   SNAPSHOT_BEGIN, SNAPSHOT_DATA …, SNAPSHOT_END, then LOG from SNAPSHOT_BEGIN's
//              position on.
//   difference as snapshot, but only pages in which the two differ travel. Between SNAPSHOT_BEGIN
//              and SNAPSHOT_END the primary asks with SUMS_WANTED, one question at a time, and the
//              replica answers with SUMS: first for the range sums of all ranges of the primary's
//              size, then for the page hashes of ranges whose sums differ. The answers describe
//              what the replica had when the copy began, which it keeps unchanged until the copy is
//              complete. A replica that cannot build on what it has (another page size) answers
//              with zeros and is sent everything. What is not sent by SNAPSHOT_END is as the
//              replica has it. A large first copy is a difference too, so that it can build on the
//              pages of an interrupted one.
//   unknown    nothing follows, the stream id is over.
//
// DATABASE_END ends a stream id; an unfinished record or snapshot does not count. The same
// database may be opened again under a new stream id. A DATABASE whose name the replica knows with
// another database id replaces it. A dropped database's last record is followed by DATABASE_END.
//
// What is wrong with one database is no reason to end the connection. A replica that cannot take what
// comes for one (its disk, its files, a record that does not fit) says DATABASE_REFUSED and why. The
// primary ends that stream id and sends nothing of the database until DATABASE_WANTED says what the replica
// has of it; then it begins anew, as with DATABASES_HELD. It may begin one by itself that has another
// database id by then; a DATABASE_WANTED that meets a stream under way is ignored.
//
// A record up to kLogPieceMax bytes is one LOG frame (7 bytes more than the record, for stream ids
// below 128); a longer one comes in pieces, in order; frames of other databases may stand between.
// A replica that has the beginning of that record from an earlier stream answers the first piece with
// LOG_HELD. The primary does not wait for that. From then on it may send LOG_HELD with a piece's length
// in place of each piece within those bytes, except the record's last.
// A replica may apply a record once it is committed: flag 4, or a commit TXID (of flag 8 or a
// COMMIT) that reaches it. It acknowledges the record as soon as its log has it.
//
// Between two records the primary may send pages of an open transaction in AHEAD, except to a read replica. The replica
// appends the bytes to those that it keeps for the stream. Offset 0 discards those first, and so does the end of a
// record or of the stream. In the next record, if it is longer than kLargeRecordBytes, LOG_SPLICE may take the place of
// each piece except the first and the last. A replica that cannot keep the bytes answers AHEAD, and the primary stops
// using them. One that cannot put a piece together, or then finds the record's hash wrong, says DATABASE_REFUSED.
//
// Each side sends a HEARTBEAT each second; the primary's lists the databases whose position or
// commit TXID changed since its last one. A side that hears nothing for 10 seconds ends the
// connection. An ACK may come late for a stream id that is over and is then ignored.
//
// Decoders never trust: lengths, counts, flags and enumerations are checked, and an error names the
// frame. Sessions also limit what frames add up to: the databases of a list, and the open streams.
// Thread rule: plain values, any thread; a FrameReader belongs to one thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/glob.h"
#include "base/types.h"
#include "changelog/page_ranges.h"

namespace litefs::wire {

inline constexpr uint8_t kPreface[8] = {0xf1, 'l', 'i', 't', 'e', 'f', 's', '\n'};
inline constexpr uint64_t kVersionMin = 4;
inline constexpr uint64_t kVersionMax = 4;
inline constexpr uint8_t kKindReplication = 1;
inline constexpr uint8_t kKindWhoIsThere = 2;
inline constexpr uint8_t kKindPrimary = 3;
inline constexpr uint8_t kKindSurvey = 4;
inline constexpr uint8_t kKindFetch = 5;
inline constexpr uint8_t kKindTurns = 6;
inline constexpr uint8_t kKindResumption = 7;
inline bool is_survey(uint8_t kind) { return kind == kKindSurvey || kind == kKindResumption; }

// A node that is promoted begins an epoch that is higher by this at least: the former primary may be started again and
// again where it is not seen, and each start raises its epoch by one. So a promotion can be told from such a start.
inline constexpr uint64_t kPromotionEpochs = 1'000'000;
inline bool was_promoted_since(Epoch there, Epoch here) { return there.value >= here.value + kPromotionEpochs / 2; }

inline constexpr size_t kFrameHeaderBytes = 5;
inline constexpr size_t kSnapshotPieceMax = 1u << 20;
inline constexpr size_t kLogPieceMax = 256u << 10;
// A replica writes a longer record to its disk as it comes.
inline constexpr uint64_t kLargeRecordBytes = 1u << 20;
// What a replica keeps of AHEAD for one stream.
inline constexpr uint64_t kAheadBytesMax = uint64_t{4} << 30;
inline constexpr size_t kFramePayloadMax = kSnapshotPieceMax + 16;
inline constexpr size_t kNameBytesMax = 255;  // of a database (db/state/paths.h)
inline constexpr size_t kTextBytesMax = 1024;
// Of DATABASES_HELD: a page ends at whichever is met first.
inline constexpr size_t kPageEntriesMax = 1024;
inline constexpr size_t kPageBytesMax = 128u << 10;
inline constexpr size_t kHeartbeatEntriesMax = 4096;
inline constexpr size_t kAckEntriesMax = 4096;
inline constexpr size_t kHeartbeatReplicasMax = 16;
inline constexpr size_t kDatabasesMax = 100000;  // that one node may hold
// The answer to a survey has up to four entries for a database (wire_cluster.h).
inline constexpr size_t kSurveyEntriesMax = 4 * kDatabasesMax;

enum class FrameType : uint8_t {
  kHello = 0x01,
  kDatabasesHeld = 0x02,
  kWelcome = 0x03,
  kRefuse = 0x04,
  kDatabase = 0x05,
  kLog = 0x06,
  kSnapshotBegin = 0x07,
  kSnapshotData = 0x08,
  kSnapshotEnd = 0x09,
  kDatabaseEnd = 0x0a,
  kHeartbeat = 0x0b,
  kAck = 0x0c,
  kGoodbye = 0x0d,
  kSumsWanted = 0x0e,
  kSums = 0x0f,
  kDatabaseRefused = 0x10,
  kDatabaseWanted = 0x11,
  kSoftware = 0x12,
  kTurn = 0x13,
  kLogHeld = 0x16,
  kAhead = 0x17,
  kLogSplice = 0x18,
  kPermissions = 0x80,
  kCommit = 0x81,
  kHandoff = 0x82,
  kSynced = 0x83,
  kSourceState = 0x84,
  kReferral = 0x85,
  kRelayState = 0x86,
  kPing = 0x87,
};

// The longest payload of a type; kFramePayloadMax for one that is to be skipped; kCorrupt for one
// that this version must know and does not.
Result<size_t> frame_payload_max(uint8_t type);

// A code that this version does not know reads as kOther.
enum class RefuseCode : uint8_t {
  kOther = 0,
  kVersion = 1,
  kWrongCluster = 2,
  kOwnNode = 3,      // the caller has the primary's own node id
  kNotPrimary = 4,   // see the url
  kHigherEpoch = 5,  // the caller has seen a newer primary than this one
  kTooMany = 6,      // connections or databases
  kStarting = 7,     // it is about to be the primary: come again
};
const char* refuse_code_name(RefuseCode code);

enum class DatabaseHow : uint8_t { kContinue = 0, kSnapshot = 1, kUnknown = 2, kDifference = 3 };

// Why records cannot be sent from the replica's position.
enum class SnapshotReason : uint8_t {
  kNew = 0,              // the replica has nothing of it
  kTooOld = 1,           // the position is of this history, and not in the log any more
  kDiverged = 2,         // not known to be: the replica may have transactions that the primary has not
  kAnotherDatabase = 3,  // the primary's database of this name is another one
};
const char* snapshot_reason_name(SnapshotReason reason);

enum class EndReason : uint8_t {
  kOther = 0,
  kDropped = 1,   // the drop record was sent
  kReplaced = 2,  // another database has the name now; it follows
  kFailed = 3,    // the primary could not go on (text); it tries again later
  kResync = 4,    // the log lost what this replica needs; a snapshot follows
};

enum class GoodbyeReason : uint8_t {
  kOther = 0,
  kStopping = 1,  // the node stops
  kHandoff = 2,   // another node is primary now, or shall be
  kFailed = 3,    // the sender met an error (text)
  kReplaced = 4,  // the same node has connected again
};

// The end of the HELLO of a replica that shares its region's stream (wire_relay.h).
struct Sharing {
  static constexpr size_t kAvoidedMax = 8;

  bool takes_referral = false;
  bool has_databases = false;
  uint64_t ticket = 0;
  Epoch ticket_epoch{};
  std::vector<NodeId> avoided{};
};

struct Hello {
  uint64_t version_min = kVersionMin;
  uint64_t version_max = kVersionMax;
  uint8_t kind = kKindReplication;
  uint64_t cluster_id = 0;
  NodeId node;
  Epoch epoch;
  std::string hostname;
  std::string url;
  bool is_candidate = false;
  bool takes_replica = false;  // as its source
  DatabaseFilter filter{};
  std::string promoted{};
  bool is_read_replica = false;
  std::string region{};
  std::optional<Sharing> sharing{};  // only with a region
  std::string durability{};

  void append_to(Bytes& out) const;
  static Result<Hello> parse(ByteView payload);
};

struct DatabaseHeld {
  std::string name;
  DatabaseId id;
  Position position;
};

struct DatabasesHeld {
  bool last = false;
  std::vector<DatabaseHeld> databases;

  void append_to(Bytes& out) const;
  static Result<DatabasesHeld> parse(ByteView payload);
};
// All pages of a list, at least one.
void append_databases_held(const std::vector<DatabaseHeld>& databases, Bytes& out);

struct Welcome {
  uint64_t version = kVersionMax;
  uint64_t cluster_id = 0;
  NodeId node;
  Epoch epoch;
  std::string hostname;
  std::string url;
  int64_t wall_ms = 0;
  Epoch seen{};  // the highest
  NodeId seen_of{};
  Epoch synced{};
  uint64_t stamp = 0;
  std::string durability{};
  uint64_t lease_digest = 0;

  void append_to(Bytes& out) const;
  static Result<Welcome> parse(ByteView payload);
};

// For a node that may have the last copy of its databases, as its primary has others, or none.
inline constexpr const char* kHowToMakePrimary =
    "To go on from a replica's data, run 'litefs promote -force' on that replica, and start the other nodes again";

struct Refuse {
  RefuseCode code = RefuseCode::kOther;
  std::string text;
  std::string primary_url;

  void append_to(Bytes& out) const;
  static Result<Refuse> parse(ByteView payload);
};

struct Database {
  uint32_t stream_id = 0;
  std::string name;
  DatabaseId id;
  DatabaseHow how = DatabaseHow::kContinue;
  Position from{};                               // continue
  SnapshotReason reason = SnapshotReason::kNew;  // snapshot, difference

  void append_to(Bytes& out) const;
  static Result<Database> parse(ByteView payload);
};

struct DatabasePermissions {
  uint32_t stream_id = 0;
  Permissions permissions;

  void append_to(Bytes& out) const;
  static Result<DatabasePermissions> parse(ByteView payload);
};

struct LogPiece {
  uint32_t stream_id = 0;
  bool begins = false;
  bool ends = false;
  bool committed = false;                     // through this record
  std::optional<TxId> commit = std::nullopt;  // through this one
  uint64_t record_bytes = 0;                  // with begins
  ByteView bytes;                             // of the payload that was parsed

  // Everything of the frame but the piece itself, which must follow it.
  void append_head_to(Bytes& out) const;
  static Result<LogPiece> parse(ByteView payload);
};

struct LogHeld {
  uint32_t stream_id = 0;
  TxId txid;
  uint64_t bytes = 0;

  void append_to(Bytes& out) const;
  static Result<LogHeld> parse(ByteView payload);
};

struct Ahead {
  uint32_t stream_id = 0;
  uint64_t offset_bytes = 0;
  ByteView bytes{};  // of the payload that was parsed

  void append_to(Bytes& out) const;
  static Result<Ahead> parse(ByteView payload);
};

struct LogSplice {
  // The next `own_bytes` of `own`, then a stretch of what came in AHEAD.
  struct Part {
    uint64_t own_bytes = 0;
    uint64_t ahead_offset_bytes = 0;
    uint64_t ahead_bytes = 0;
  };
  uint32_t stream_id = 0;
  std::vector<Part> parts{};
  Bytes own{};

  // Of the piece that it stands for.
  size_t piece_bytes() const;
  void append_to(Bytes& out) const;
  static Result<LogSplice> parse(ByteView payload);
};

struct SnapshotBegin {
  uint32_t stream_id = 0;
  Position start;
  uint64_t estimated_bytes = 0;
  uint32_t page_size = 0;
  Pgno size_pages = 0;

  void append_to(Bytes& out) const;
  static Result<SnapshotBegin> parse(ByteView payload);
};

struct SnapshotData {
  uint32_t stream_id = 0;
  ByteView bytes;  // of the payload that was parsed

  // Everything of the frame but the bytes.
  void append_head_to(Bytes& out) const;
  static Result<SnapshotData> parse(ByteView payload);
};

struct SnapshotEnd {
  uint32_t stream_id = 0;
  Position consistent_at;

  void append_to(Bytes& out) const;
  static Result<SnapshotEnd> parse(ByteView payload);
};

struct SumsWanted {
  uint32_t stream_id = 0;
  ChecksumRequest question;

  void append_to(Bytes& out) const;
  static Result<SumsWanted> parse(ByteView payload);
};

struct Sums {
  uint32_t stream_id = 0;
  bool of_pages = false;
  std::vector<Checksum> sums;

  void append_to(Bytes& out) const;
  static Result<Sums> parse(ByteView payload);
};

struct DatabaseEnd {
  uint32_t stream_id = 0;
  EndReason reason = EndReason::kOther;
  std::string text;

  void append_to(Bytes& out) const;
  static Result<DatabaseEnd> parse(ByteView payload);
};

struct DatabaseRefused {
  uint32_t stream_id = 0;
  std::string text;

  void append_to(Bytes& out) const;
  static Result<DatabaseRefused> parse(ByteView payload);
};

struct DatabaseWanted {
  DatabaseHeld held;

  void append_to(Bytes& out) const;
  static Result<DatabaseWanted> parse(ByteView payload);
};

struct HeartbeatEntry {
  uint32_t stream_id = 0;
  Position position;
  TxId commit;
  uint64_t left_bytes = 0;
};

struct Heartbeat {
  int64_t wall_ms = 0;
  std::vector<HeartbeatEntry> databases;
  uint64_t not_begun = 0;
  std::optional<std::vector<std::string>> replicas{};  // URLs of the other ones; nothing: as before
  bool has_disk_trouble = false;

  void append_to(Bytes& out) const;
  static Result<Heartbeat> parse(ByteView payload);
};

struct AckEntry {
  uint32_t stream_id = 0;
  TxId received;
  TxId durable;
};

struct Ack {
  std::vector<AckEntry> databases;

  void append_to(Bytes& out) const;
  static Result<Ack> parse(ByteView payload);
};

struct Goodbye {
  GoodbyeReason reason = GoodbyeReason::kOther;
  std::string text;
  std::string new_primary_url;

  void append_to(Bytes& out) const;
  static Result<Goodbye> parse(ByteView payload);
};

struct Frame {
  FrameType type = FrameType::kHello;
  ByteView payload;  // valid until the reader is used again
};

// Cuts a stream into frames. Holds at most what was fed and not yet taken.
class FrameReader {
 public:
  enum class Preface { kExpected, kSeen };

  explicit FrameReader(Preface preface) : preface_(preface) {}
  void feed(ByteView data);
  // The next whole frame, or nothing until more is fed. Frames to be skipped are skipped. After an
  // error the stream is lost.
  Result<std::optional<Frame>> next();

 private:
  Status take_preface();

  Preface preface_;
  Bytes buffer_;
  size_t start_ = 0;
};

}  // namespace litefs::wire
