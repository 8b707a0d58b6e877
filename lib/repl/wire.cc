// Limits, names, the frame reader, and the frames of introduction and farewell.
#include "repl/wire.h"

#include <algorithm>

#include "base/region.h"
#include "repl/wire_inside.h"
#include "repl/wire_turn.h"
#include "repl/wire_version.h"

namespace litefs::wire {
namespace {

// Types from 0x80 on may be skipped, and are if this version does not know them.
constexpr uint8_t kFirstSkippable = 0x80;
constexpr uint8_t kHelloCandidate = 1;
constexpr uint8_t kHelloTakesReplica = 2;
constexpr uint8_t kHelloReadReplica = 4;
constexpr uint8_t kHelloShares = 8;
constexpr uint8_t kSharingTakesReferral = 1;
constexpr uint8_t kSharingHasDatabases = 2;
constexpr uint8_t kLastPage = 1;
constexpr size_t kSmallFrameMax = 8192;  // names, texts, urls and numbers

void put_sharing(ByteWriter& w, const Sharing& sharing) {
  w.u8((sharing.takes_referral ? kSharingTakesReferral : 0) | (sharing.has_databases ? kSharingHasDatabases : 0));
  w.varint(sharing.ticket);
  w.varint(sharing.ticket_epoch.value);
  w.varint(sharing.avoided.size());
  for (const NodeId relay : sharing.avoided) w.le64(relay.value);
}

Result<Sharing> get_sharing(ByteReader& r) {
  Sharing sharing;
  const uint8_t flags = TRY(r.u8());
  sharing.takes_referral = flags & kSharingTakesReferral;
  sharing.has_databases = flags & kSharingHasDatabases;
  sharing.ticket = TRY(r.varint());
  sharing.ticket_epoch.value = TRY(r.varint());
  const uint64_t count = TRY(r.varint());
  if (count > Sharing::kAvoidedMax) return bad("HELLO", "too many relays");
  sharing.avoided.resize(count);
  for (NodeId& relay : sharing.avoided) relay.value = TRY(r.le64());
  return sharing;
}

// Nothing: this version does not know the type.
std::optional<size_t> known_payload_max(uint8_t type) {
  switch (static_cast<FrameType>(type)) {
    case FrameType::kHello:
    case FrameType::kWelcome:
    case FrameType::kRefuse:
    case FrameType::kDatabase:
    case FrameType::kLogHeld:
    case FrameType::kSnapshotBegin:
    case FrameType::kSnapshotEnd:
    case FrameType::kDatabaseEnd:
    case FrameType::kDatabaseRefused:
    case FrameType::kDatabaseWanted:
    case FrameType::kSoftware:
    case FrameType::kPermissions:
    case FrameType::kCommit:
    case FrameType::kHandoff:
    case FrameType::kSynced:
    case FrameType::kSourceState:
    case FrameType::kReferral:
    case FrameType::kRelayState:
    case FrameType::kPing:
    case FrameType::kGoodbye: return kSmallFrameMax;
    case FrameType::kDatabasesHeld: return kPageBytesMax + kSmallFrameMax;
    case FrameType::kAhead:
    case FrameType::kLog: return kLogPieceMax + 32;
    case FrameType::kLogSplice: return 2 * kLogPieceMax;
    case FrameType::kTurn: return kTurnPieceMax + kSmallFrameMax;
    case FrameType::kSnapshotData: return kSnapshotPieceMax + 8;
    case FrameType::kHeartbeat:
      return kHeartbeatEntriesMax * (kPositionBytesMax + 26) + kHeartbeatReplicasMax * (kTextBytesMax + 2) + 32;
    case FrameType::kAck: return kAckEntriesMax * 26 + 16;
    case FrameType::kSumsWanted: return kRangeSumsMax * 4 + 16;
    case FrameType::kSums: return kPageSumRangesMax * kRangePages * 8 + 16;
  }
  return std::nullopt;
}

}  // namespace

Result<size_t> frame_payload_max(uint8_t type) {
  if (const std::optional<size_t> known = known_payload_max(type)) return *known;
  if (type >= kFirstSkippable) return kFramePayloadMax;
  return Error(ErrorCode::kCorrupt, "the peer sent a frame of unknown type " + std::to_string(type));
}

const char* refuse_code_name(RefuseCode code) {
  switch (code) {
    case RefuseCode::kOther: return "other";
    case RefuseCode::kVersion: return "version";
    case RefuseCode::kWrongCluster: return "wrong-cluster";
    case RefuseCode::kOwnNode: return "own-node";
    case RefuseCode::kNotPrimary: return "not-primary";
    case RefuseCode::kHigherEpoch: return "higher-epoch";
    case RefuseCode::kTooMany: return "too-many";
    case RefuseCode::kStarting: return "starting";
  }
  return "?";
}

const char* snapshot_reason_name(SnapshotReason reason) {
  switch (reason) {
    case SnapshotReason::kNew: return "new";
    case SnapshotReason::kTooOld: return "too-old";
    case SnapshotReason::kDiverged: return "diverged";
    case SnapshotReason::kAnotherDatabase: return "another-database";
  }
  return "?";
}

void Hello::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kHello);
  w.varint(version_min);
  w.varint(version_max);
  w.u8(kind);
  w.le64(cluster_id);
  w.le64(node.value);
  w.varint(epoch.value);
  w.string(bounded(hostname));
  w.string(bounded(url));
  w.u8((is_candidate ? kHelloCandidate : 0) | (takes_replica ? kHelloTakesReplica : 0) |
       (is_read_replica ? kHelloReadReplica : 0) | (sharing ? kHelloShares : 0));
  w.varint(filter.globs.size());
  for (const std::string& glob : filter.globs) w.string(glob);
  if (!promoted.empty() || !region.empty() || !durability.empty()) w.string(bounded(promoted));
  if (!region.empty() || !durability.empty()) w.string(region);
  if (!region.empty() && sharing) put_sharing(w, *sharing);
  if (!durability.empty()) w.string(bounded(durability));
}

Result<Hello> Hello::parse(ByteView payload) {
  ByteReader r(payload, "HELLO");
  Hello h;
  h.version_min = TRY(r.varint());
  h.version_max = TRY(r.varint());
  h.kind = TRY(r.u8());
  h.cluster_id = TRY(r.le64());
  h.node.value = TRY(r.le64());
  h.epoch = TRY(get_epoch(r, "HELLO"));
  h.hostname = TRY(r.string(kTextBytesMax));
  h.url = TRY(r.string(kTextBytesMax));
  if (h.version_min > h.version_max) return bad("HELLO", "the version range is empty");
  if (h.node.value == 0) return bad("HELLO", "the node id is missing");
  const uint8_t flags = TRY(r.u8());
  h.is_candidate = flags & kHelloCandidate;
  h.takes_replica = flags & kHelloTakesReplica;
  h.is_read_replica = flags & kHelloReadReplica;
  const uint64_t globs = TRY(r.varint());
  if (globs > DatabaseFilter::kGlobsMax) return bad("HELLO", "too many globs");
  for (uint64_t i = 0; i < globs; ++i) h.filter.globs.push_back(TRY(r.string(DatabaseFilter::kGlobBytesMax)));
  const Result<std::string> promoted = r.string(kTextBytesMax);
  if (promoted.ok() && promoted.value().starts_with("http://")) h.promoted = promoted.value();
  const Result<std::string> region = r.string(kRegionBytesMax);
  if (promoted.ok() && region.ok() && is_region_name(region.value())) h.region = region.value();
  if (!h.region.empty() && (flags & kHelloShares)) h.sharing = TRY(get_sharing(r));
  const Result<std::string> durability = r.string(kTextBytesMax);
  if (promoted.ok() && region.ok() && durability.ok()) h.durability = durability.value();
  return h;
}

void DatabasesHeld::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kDatabasesHeld);
  w.u8(last ? kLastPage : 0);
  w.varint(databases.size());
  for (const DatabaseHeld& d : databases) {
    w.string(d.name);
    w.le64(d.id.value);
    put_position(w, d.position);
  }
}

Result<DatabasesHeld> DatabasesHeld::parse(ByteView payload) {
  ByteReader r(payload, "DATABASES_HELD");
  uint8_t flags = TRY(r.u8());
  if (flags > kLastPage) return bad("DATABASES_HELD", "unknown flags");
  uint64_t count = TRY(r.varint());
  if (count > kPageEntriesMax) return bad("DATABASES_HELD", "too many databases");
  DatabasesHeld page;
  page.last = flags == kLastPage;
  for (uint64_t i = 0; i < count; ++i) {
    DatabaseHeld& d = page.databases.emplace_back();
    d.name = TRY(r.string(kNameBytesMax));
    d.id.value = TRY(r.le64());
    d.position = TRY(get_position(r));
    if (d.name.empty()) return bad("DATABASES_HELD", "a database has no name");
  }
  TRY(at_end(r, "DATABASES_HELD"));
  return page;
}

void append_databases_held(const std::vector<DatabaseHeld>& databases, Bytes& out) {
  DatabasesHeld page;
  size_t bytes = 0;
  for (const DatabaseHeld& d : databases) {
    CHECK_LE(d.name.size(), kNameBytesMax);
    size_t entry = d.name.size() + 10 + kPositionBytesMax;
    if (page.databases.size() == kPageEntriesMax || bytes + entry > kPageBytesMax) {
      page.append_to(out);
      page.databases.clear();
      bytes = 0;
    }
    page.databases.push_back(d);
    bytes += entry;
  }
  page.last = true;
  page.append_to(out);
}

void Welcome::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kWelcome);
  w.varint(version);
  w.le64(cluster_id);
  w.le64(node.value);
  w.varint(epoch.value);
  w.string(bounded(hostname));
  w.string(bounded(url));
  w.varint(time_bits(wall_ms));
  w.varint(seen.value);
  w.le64(seen_of.value);
  w.varint(synced.value);
  const bool has_settings = !durability.empty() || lease_digest != 0;
  if (stamp != 0 || has_settings) w.le64(stamp);
  if (has_settings) w.string(bounded(durability));
  if (lease_digest != 0) w.le64(lease_digest);
}

Result<Welcome> Welcome::parse(ByteView payload) {
  ByteReader r(payload, "WELCOME");
  Welcome h;
  h.version = TRY(r.varint());
  h.cluster_id = TRY(r.le64());
  h.node.value = TRY(r.le64());
  h.epoch = TRY(get_epoch(r, "WELCOME"));
  h.hostname = TRY(r.string(kTextBytesMax));
  h.url = TRY(r.string(kTextBytesMax));
  h.wall_ms = TRY(get_time(r, "WELCOME"));
  if (h.version < kVersionMin || h.version > kVersionMax) return bad("WELCOME", "unknown version");
  h.seen = TRY(get_epoch(r, "WELCOME"));
  h.seen_of.value = TRY(r.le64());
  h.synced = TRY(get_epoch(r, "WELCOME"));
  if (r.remaining() >= sizeof h.stamp) {
    h.stamp = TRY(r.le64());
    if (const Result<std::string> durability = r.string(kTextBytesMax); durability.ok()) {
      h.durability = durability.value();
      if (r.remaining() >= sizeof h.lease_digest) h.lease_digest = TRY(r.le64());
    }
  }
  // A node that has joined no cluster yet says so to who asks what it is.
  const bool is_new = h.cluster_id == 0 && h.epoch.value == 0;
  if ((h.cluster_id == 0 && !is_new) || h.node.value == 0) return bad("WELCOME", "an id is missing");
  return h;
}

void Refuse::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kRefuse);
  w.u8(static_cast<uint8_t>(code));
  w.string(bounded(text));
  w.string(bounded(primary_url));
}

Result<Refuse> Refuse::parse(ByteView payload) {
  ByteReader r(payload, "REFUSE");
  Refuse f;
  uint8_t code = TRY(r.u8());
  f.code = code <= static_cast<uint8_t>(RefuseCode::kStarting) ? static_cast<RefuseCode>(code) : RefuseCode::kOther;
  f.text = TRY(r.string(kTextBytesMax));
  f.primary_url = TRY(r.string(kTextBytesMax));
  return f;
}

void Goodbye::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kGoodbye);
  w.u8(static_cast<uint8_t>(reason));
  w.string(bounded(text));
  w.string(bounded(new_primary_url));
}

Result<Goodbye> Goodbye::parse(ByteView payload) {
  ByteReader r(payload, "GOODBYE");
  Goodbye g;
  uint8_t reason = TRY(r.u8());
  g.reason = reason <= static_cast<uint8_t>(GoodbyeReason::kReplaced) ? static_cast<GoodbyeReason>(reason)
                                                                      : GoodbyeReason::kOther;
  g.text = TRY(r.string(kTextBytesMax));
  g.new_primary_url = TRY(r.string(kTextBytesMax));
  return g;
}

void FrameReader::feed(ByteView data) {
  // What was taken is dropped now and not at each frame, so that a frame costs no move of the rest.
  if (start_ > 0) {
    buffer_.erase(buffer_.begin(), buffer_.begin() + static_cast<ptrdiff_t>(start_));
    start_ = 0;
  }
  buffer_.insert(buffer_.end(), data.begin(), data.end());
}

Status FrameReader::take_preface() {
  size_t n = std::min(buffer_.size(), sizeof kPreface);
  if (!std::equal(kPreface, kPreface + n, buffer_.begin())) {
    return Error(ErrorCode::kCorrupt, "the peer does not speak the replication protocol");
  }
  if (n < sizeof kPreface) return {};
  preface_ = Preface::kSeen;
  start_ = n;
  return {};
}

Result<std::optional<Frame>> FrameReader::next() {
  if (preface_ == Preface::kExpected) {
    TRY(take_preface());
    if (preface_ == Preface::kExpected) return std::optional<Frame>();
  }
  for (;;) {
    ByteView rest = ByteView(buffer_).subspan(start_);
    if (rest.size() < kFrameHeaderBytes) return std::optional<Frame>();
    size_t length = load_le32(rest.data());
    uint8_t type = rest[4];
    size_t max = TRY(frame_payload_max(type));
    if (length > max) {
      return Error(ErrorCode::kCorrupt, "the peer sent a frame of type " + std::to_string(type) + " with " +
                                            std::to_string(length) + " bytes, more than " + std::to_string(max));
    }
    if (rest.size() < kFrameHeaderBytes + length) return std::optional<Frame>();
    start_ += kFrameHeaderBytes + length;
    if (!known_payload_max(type)) continue;
    return std::optional<Frame>(
        Frame{.type = static_cast<FrameType>(type), .payload = rest.subspan(kFrameHeaderBytes, length)});
  }
}

}  // namespace litefs::wire
