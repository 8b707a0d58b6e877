// The frames of databases, records, snapshots, heartbeats and acknowledgements.
#include <utility>

#include "repl/wire_inside.h"

namespace litefs::wire {
namespace {

constexpr size_t kSplicePartsMax = 32768;
constexpr uint8_t kLogBegins = 1;
constexpr uint8_t kLogEnds = 2;
constexpr uint8_t kLogCommitted = 4;
constexpr uint8_t kLogCommitFollows = 8;

Result<bool> get_level(ByteReader& r, const char* frame) {
  uint8_t level = TRY(r.u8());
  if (level > 1) return bad(frame, "unknown level");
  return level == 1;
}

}  // namespace

void Database::append_to(Bytes& out) const {
  CHECK_LE(name.size(), kNameBytesMax);
  FrameWriter w(out, FrameType::kDatabase);
  w.varint(stream_id);
  w.string(name);
  w.le64(id.value);
  w.u8(static_cast<uint8_t>(how));
  if (how == DatabaseHow::kContinue) put_position(w, from);
  if (how == DatabaseHow::kSnapshot || how == DatabaseHow::kDifference) {
    w.u8(static_cast<uint8_t>(reason));
  }
}

Result<Database> Database::parse(ByteView payload) {
  ByteReader r(payload, "DATABASE");
  Database d;
  d.stream_id = TRY(get_stream_id(r, "DATABASE"));
  d.name = TRY(r.string(kNameBytesMax));
  d.id.value = TRY(r.le64());
  uint8_t how = TRY(r.u8());
  if (d.name.empty()) return bad("DATABASE", "the name is empty");
  if (how > static_cast<uint8_t>(DatabaseHow::kDifference)) return bad("DATABASE", "unknown 'how'");
  d.how = static_cast<DatabaseHow>(how);
  if (d.how == DatabaseHow::kContinue) d.from = TRY(get_position(r));
  if (d.how == DatabaseHow::kSnapshot || d.how == DatabaseHow::kDifference) {
    uint8_t reason = TRY(r.u8());
    if (reason > static_cast<uint8_t>(SnapshotReason::kAnotherDatabase)) {
      return bad("DATABASE", "unknown reason");
    }
    d.reason = static_cast<SnapshotReason>(reason);
  }
  TRY(at_end(r, "DATABASE"));
  return d;
}

void LogPiece::append_head_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kLog, bytes.size());
  w.varint(stream_id);
  w.u8(static_cast<uint8_t>((begins ? kLogBegins : 0) | (ends ? kLogEnds : 0) | (committed ? kLogCommitted : 0) |
                            (commit ? kLogCommitFollows : 0)));
  if (begins && !ends) w.varint(record_bytes);
  if (commit) w.varint(commit->value);
  CHECK_LE(bytes.size(), kLogPieceMax);
}

Result<LogPiece> LogPiece::parse(ByteView payload) {
  ByteReader r(payload, "LOG");
  LogPiece p;
  p.stream_id = TRY(get_stream_id(r, "LOG"));
  uint8_t flags = TRY(r.u8());
  if (flags > 15) return bad("LOG", "unknown flags");
  p.begins = flags & kLogBegins;
  p.ends = flags & kLogEnds;
  p.committed = flags & kLogCommitted;
  if (p.committed && !p.ends) return bad("LOG", "commits a record before its end");
  if (p.begins && !p.ends) p.record_bytes = TRY(r.varint());
  if (flags & kLogCommitFollows) p.commit = TxId{TRY(r.varint())};
  p.bytes = TRY(r.bytes(r.remaining()));
  if (p.bytes.empty()) return bad("LOG", "holds nothing");
  if (p.bytes.size() > kLogPieceMax) return bad("LOG", "the piece is too long");
  if (p.begins && p.ends) p.record_bytes = p.bytes.size();
  if (p.begins && !p.ends && p.record_bytes <= p.bytes.size()) {
    return bad("LOG", "the piece does not fit into its record");
  }
  return p;
}

void LogHeld::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kLogHeld);
  w.varint(stream_id);
  w.varint(txid.value);
  w.varint(bytes);
}

Result<LogHeld> LogHeld::parse(ByteView payload) {
  ByteReader r(payload, "LOG_HELD");
  LogHeld held;
  held.stream_id = TRY(get_stream_id(r, "LOG_HELD"));
  held.txid.value = TRY(r.varint());
  held.bytes = TRY(r.varint());
  if (held.bytes == 0) return bad("LOG_HELD", "no bytes");
  TRY(at_end(r, "LOG_HELD"));
  return held;
}

void Ahead::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kAhead);
  w.varint(stream_id);
  w.varint(offset_bytes);
  w.bytes(bytes);
}

Result<Ahead> Ahead::parse(ByteView payload) {
  ByteReader r(payload, "AHEAD");
  Ahead ahead;
  ahead.stream_id = TRY(get_stream_id(r, "AHEAD"));
  ahead.offset_bytes = TRY(r.varint());
  ahead.bytes = payload.subspan(r.offset());
  if (ahead.bytes.size() > kLogPieceMax || ahead.offset_bytes > kAheadBytesMax - ahead.bytes.size())
    return bad("AHEAD", "too many bytes");
  return ahead;
}

size_t LogSplice::piece_bytes() const {
  size_t bytes = own.size();
  for (const Part& part : parts) bytes += part.ahead_bytes;
  return bytes;
}

void LogSplice::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kLogSplice);
  w.varint(stream_id);
  w.varint(parts.size());
  for (const Part& part : parts) {
    w.varint(part.own_bytes);
    w.varint(part.ahead_offset_bytes);
    w.varint(part.ahead_bytes);
  }
  w.varint(own.size());
  w.bytes(own);
}

Result<LogSplice> LogSplice::parse(ByteView payload) {
  ByteReader r(payload, "LOG_SPLICE");
  LogSplice splice;
  splice.stream_id = TRY(get_stream_id(r, "LOG_SPLICE"));
  uint64_t own_bytes = 0;
  const uint64_t count = TRY(r.varint());
  if (count == 0 || count > kSplicePartsMax) return bad("LOG_SPLICE", "no parts, or too many");
  splice.parts.resize(count);
  for (Part& part : splice.parts) {
    part.own_bytes = TRY(r.varint());
    part.ahead_offset_bytes = TRY(r.varint());
    part.ahead_bytes = TRY(r.varint());
    if (part.own_bytes > kLogPieceMax || part.ahead_bytes == 0 || part.ahead_bytes > kLogPieceMax ||
        part.ahead_offset_bytes > kAheadBytesMax - part.ahead_bytes)
      return bad("LOG_SPLICE", "a part is out of range");
    own_bytes += part.own_bytes;
  }
  if (TRY(r.varint()) != r.remaining()) return bad("LOG_SPLICE", "its own bytes have another length");
  const ByteView own = payload.subspan(r.offset());
  splice.own.assign(own.begin(), own.end());
  if (own_bytes > own.size() || splice.piece_bytes() > kLogPieceMax)
    return bad("LOG_SPLICE", "its parts make no piece");
  return splice;
}

void SnapshotBegin::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kSnapshotBegin);
  w.varint(stream_id);
  put_position(w, start);
  w.varint(estimated_bytes);
  w.varint(page_size);
  w.varint(size_pages);
}

Result<SnapshotBegin> SnapshotBegin::parse(ByteView payload) {
  ByteReader r(payload, "SNAPSHOT_BEGIN");
  SnapshotBegin s;
  s.stream_id = TRY(get_stream_id(r, "SNAPSHOT_BEGIN"));
  s.start = TRY(get_position(r));
  s.estimated_bytes = TRY(r.varint());
  uint64_t page_size = TRY(r.varint());
  uint64_t size_pages = TRY(r.varint());
  bool is_power = std::has_single_bit(page_size);
  if (page_size != 0 && (!is_power || page_size < kPageBytesMin || page_size > kPageBytesMax)) {
    return bad("SNAPSHOT_BEGIN", "no page size of SQLite's");
  }
  if (size_pages > UINT32_MAX - 1 || (size_pages != 0 && page_size == 0)) {
    return bad("SNAPSHOT_BEGIN", "the size in pages is out of range");
  }
  s.page_size = static_cast<uint32_t>(page_size);
  s.size_pages = static_cast<Pgno>(size_pages);
  TRY(at_end(r, "SNAPSHOT_BEGIN"));
  return s;
}

void SnapshotData::append_head_to(Bytes& out) const {
  CHECK_LE(bytes.size(), kSnapshotPieceMax);
  FrameWriter w(out, FrameType::kSnapshotData, bytes.size());
  w.varint(stream_id);
}

Result<SnapshotData> SnapshotData::parse(ByteView payload) {
  ByteReader r(payload, "SNAPSHOT_DATA");
  SnapshotData s;
  s.stream_id = TRY(get_stream_id(r, "SNAPSHOT_DATA"));
  s.bytes = TRY(r.bytes(r.remaining()));
  if (s.bytes.empty()) return bad("SNAPSHOT_DATA", "holds nothing");
  if (s.bytes.size() > kSnapshotPieceMax) return bad("SNAPSHOT_DATA", "the piece is too long");
  return s;
}

void SnapshotEnd::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kSnapshotEnd);
  w.varint(stream_id);
  put_position(w, consistent_at);
}

Result<SnapshotEnd> SnapshotEnd::parse(ByteView payload) {
  ByteReader r(payload, "SNAPSHOT_END");
  SnapshotEnd s;
  s.stream_id = TRY(get_stream_id(r, "SNAPSHOT_END"));
  s.consistent_at = TRY(get_position(r));
  TRY(at_end(r, "SNAPSHOT_END"));
  return s;
}

void SumsWanted::append_to(Bytes& out) const {
  CHECK_LE(question.ranges.size(), question.ranges_max());
  FrameWriter w(out, FrameType::kSumsWanted);
  w.varint(stream_id);
  w.u8(question.of_pages);
  w.varint(question.ranges.size());
  uint32_t before = 0;
  for (uint32_t range : question.ranges) w.varint(range - std::exchange(before, range));
}

Result<SumsWanted> SumsWanted::parse(ByteView payload) {
  ByteReader r(payload, "SUMS_WANTED");
  SumsWanted s;
  s.stream_id = TRY(get_stream_id(r, "SUMS_WANTED"));
  s.question.of_pages = TRY(get_level(r, "SUMS_WANTED"));
  uint64_t count = TRY(r.varint());
  if (count == 0 || count > s.question.ranges_max()) {
    return bad("SUMS_WANTED", "the count is out of range");
  }
  uint64_t range = 0;
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t more = TRY(r.varint());
    if (more >= kRangesEnd || (i > 0 && more == 0)) return bad("SUMS_WANTED", "no such range");
    range += more;
    if (range >= kRangesEnd) return bad("SUMS_WANTED", "no such range");
    s.question.ranges.push_back(static_cast<uint32_t>(range));
  }
  TRY(at_end(r, "SUMS_WANTED"));
  return s;
}

void Sums::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kSums);
  w.varint(stream_id);
  w.u8(of_pages);
  w.varint(sums.size());
  for (Checksum sum : sums) w.le64(sum.value);
}

Result<Sums> Sums::parse(ByteView payload) {
  ByteReader r(payload, "SUMS");
  Sums s;
  s.stream_id = TRY(get_stream_id(r, "SUMS"));
  s.of_pages = TRY(get_level(r, "SUMS"));
  uint64_t count = TRY(r.varint());
  if (count == 0 || count > (s.of_pages ? kPageSumRangesMax * kRangePages : kRangeSumsMax)) {
    return bad("SUMS", "the count is out of range");
  }
  s.sums.reserve(static_cast<size_t>(count));
  for (uint64_t i = 0; i < count; ++i) s.sums.push_back(Checksum{TRY(r.le64())});
  TRY(at_end(r, "SUMS"));
  return s;
}

void DatabaseEnd::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kDatabaseEnd);
  w.varint(stream_id);
  w.u8(static_cast<uint8_t>(reason));
  w.string(bounded(text));
}

Result<DatabaseEnd> DatabaseEnd::parse(ByteView payload) {
  ByteReader r(payload, "DATABASE_END");
  DatabaseEnd e;
  e.stream_id = TRY(get_stream_id(r, "DATABASE_END"));
  uint8_t reason = TRY(r.u8());
  e.reason = reason <= static_cast<uint8_t>(EndReason::kResync) ? static_cast<EndReason>(reason) : EndReason::kOther;
  e.text = TRY(r.string(kTextBytesMax));
  TRY(at_end(r, "DATABASE_END"));
  return e;
}

void DatabasePermissions::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kPermissions);
  w.varint(stream_id);
  w.le32(permissions.uid);
  w.le32(permissions.gid);
  w.le32(permissions.mode);
}

Result<DatabasePermissions> DatabasePermissions::parse(ByteView payload) {
  ByteReader r(payload, "PERMISSIONS");
  DatabasePermissions d;
  d.stream_id = TRY(get_stream_id(r, "PERMISSIONS"));
  d.permissions.uid = TRY(r.le32());
  d.permissions.gid = TRY(r.le32());
  d.permissions.mode = TRY(r.le32());
  if (d.permissions.mode & ~Permissions::kModeBits) return bad("PERMISSIONS", "the mode has more than permissions");
  return d;
}

void DatabaseRefused::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kDatabaseRefused);
  w.varint(stream_id);
  w.string(bounded(text));
}

Result<DatabaseRefused> DatabaseRefused::parse(ByteView payload) {
  ByteReader r(payload, "DATABASE_REFUSED");
  DatabaseRefused d;
  d.stream_id = TRY(get_stream_id(r, "DATABASE_REFUSED"));
  d.text = TRY(r.string(kTextBytesMax));
  TRY(at_end(r, "DATABASE_REFUSED"));
  return d;
}

void DatabaseWanted::append_to(Bytes& out) const {
  CHECK_LE(held.name.size(), kNameBytesMax);
  FrameWriter w(out, FrameType::kDatabaseWanted);
  w.string(held.name);
  w.le64(held.id.value);
  put_position(w, held.position);
}

Result<DatabaseWanted> DatabaseWanted::parse(ByteView payload) {
  ByteReader r(payload, "DATABASE_WANTED");
  DatabaseWanted d;
  d.held.name = TRY(r.string(kNameBytesMax));
  d.held.id.value = TRY(r.le64());
  d.held.position = TRY(get_position(r));
  if (d.held.name.empty()) return bad("DATABASE_WANTED", "the name is empty");
  TRY(at_end(r, "DATABASE_WANTED"));
  return d;
}

void Heartbeat::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kHeartbeat);
  w.varint(time_bits(wall_ms));
  w.varint(databases.size());
  for (const HeartbeatEntry& e : databases) {
    w.varint(e.stream_id);
    put_position(w, e.position);
    w.varint(e.commit.value);
    w.varint(e.left_bytes);
  }
  w.varint(not_begun);
  w.varint(replicas ? 1 + replicas->size() : 0);
  if (replicas) {
    for (const std::string& url : *replicas) w.string(url);
  }
  if (has_disk_trouble) w.u8(1);
}

Result<Heartbeat> Heartbeat::parse(ByteView payload) {
  ByteReader r(payload, "HEARTBEAT");
  Heartbeat h;
  h.wall_ms = TRY(get_time(r, "HEARTBEAT"));
  uint64_t count = TRY(r.varint());
  if (count > kHeartbeatEntriesMax) return bad("HEARTBEAT", "too many databases");
  for (uint64_t i = 0; i < count; ++i) {
    HeartbeatEntry& e = h.databases.emplace_back();
    e.stream_id = TRY(get_stream_id(r, "HEARTBEAT"));
    e.position = TRY(get_position(r));
    e.commit.value = TRY(r.varint());
    e.left_bytes = TRY(r.varint());
    if (e.commit > e.position.txid) return bad("HEARTBEAT", "a commit is beyond its position");
  }
  h.not_begun = TRY(r.varint());
  const uint64_t replicas = r.at_end() ? 0 : TRY(r.varint());
  if (replicas > 1 + kHeartbeatReplicasMax) return bad("HEARTBEAT", "too many replicas");
  if (replicas != 0) h.replicas.emplace();
  for (uint64_t i = 1; i < replicas; ++i) h.replicas->push_back(TRY(r.string(kTextBytesMax)));
  if (!r.at_end()) h.has_disk_trouble = TRY(r.u8()) == 1;
  return h;
}

void Ack::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kAck);
  w.varint(databases.size());
  for (const AckEntry& e : databases) {
    w.varint(e.stream_id);
    w.varint(e.received.value);
    w.varint(e.durable.value);
  }
}

Result<Ack> Ack::parse(ByteView payload) {
  ByteReader r(payload, "ACK");
  uint64_t count = TRY(r.varint());
  if (count > kAckEntriesMax) return bad("ACK", "too many databases");
  Ack a;
  for (uint64_t i = 0; i < count; ++i) {
    AckEntry& e = a.databases.emplace_back();
    e.stream_id = TRY(get_stream_id(r, "ACK"));
    e.received.value = TRY(r.varint());
    e.durable.value = TRY(r.varint());
    if (e.durable > e.received) return bad("ACK", "more is durable than was received");
  }
  TRY(at_end(r, "ACK"));
  return a;
}

}  // namespace litefs::wire
