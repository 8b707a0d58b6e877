// TestReplica.
#include "repl/fixture.h"

namespace litefs::test {

namespace {

constexpr size_t kTailBytes = RecordTrailer::kBytes;

// A long record's beginning and end; the middle is not asked for.
class EndsSource final : public RecordSource {
 public:
  EndsSource(ByteView head, ByteView tail, uint64_t bytes) : head_(head), tail_(tail), bytes_(bytes) {}
  Status read(uint64_t offset, MutableByteView out) override {
    uint64_t tail_at = bytes_ - tail_.size();
    if (offset + out.size() <= head_.size()) {
      std::copy_n(head_.begin() + static_cast<ptrdiff_t>(offset), out.size(), out.begin());
    } else if (offset >= tail_at) {
      std::copy_n(tail_.begin() + static_cast<ptrdiff_t>(offset - tail_at), out.size(), out.begin());
    } else {
      return Error(ErrorCode::kCorrupt, "not kept");
    }
    return {};
  }
  uint64_t size_bytes() const override { return bytes_; }

 private:
  ByteView head_;
  ByteView tail_;
  uint64_t bytes_;
};

}  // namespace

TestReplica::TestReplica(const TestReplicaOptions& options, std::shared_ptr<LogSink> sink)
    : options_(options), log_(std::move(sink)) {
  thread_.call([this] {
    connector_ = std::make_unique<ReplicaConnector>(thread_.loop(), *this, *clock_, *random_, log_, options_.connector);
  });
}

TestReplica::~TestReplica() {
  thread_.call([this] { connector_.reset(); });
}

void TestReplica::follow(const std::string& address) {
  thread_.call([&] { connector_->follow(address); });
}

void TestReplica::disconnect() {
  thread_.call([this] {
    if (connector_->session()) connector_->session()->failed(Error(ErrorCode::kIo, "pulled the plug"));
  });
}

bool TestReplica::wait_position(const std::string& name, const Position& position) {
  return signal_.wait([&] { return dbs[name].position == position; });
}

TestReplica::Db TestReplica::db(const std::string& name) {
  Db out;
  signal_.change([&] { out = dbs[name]; });
  return out;
}

void TestReplica::set_db(const std::string& name, const Db& db) {
  signal_.change([&] { dbs[name] = db; });
}

NodeIdentity TestReplica::identity() { return options_.identity; }

std::vector<wire::DatabaseHeld> TestReplica::databases() {
  std::vector<wire::DatabaseHeld> out;
  signal_.change([&] {
    for (const auto& [name, db] : dbs) {
      if (db.id.value != 0) out.push_back({.name = name, .id = db.id, .position = db.position});
    }
  });
  return out;
}

Status TestReplica::session_welcomed(ReplicaSession& session, const wire::Welcome&) {
  session_ = &session;
  partial_.clear();
  signal_.change([this] { ++sessions; });
  return {};
}

void TestReplica::database_started(const DatabaseStart& start) {
  Status out;
  stream_ids_[start.name] = start.stream_id;
  signal_.change([&] {
    if (start.how == wire::DatabaseHow::kUnknown) {
      unknown.insert(start.name);
      dbs.erase(start.name);
      return;
    }
    Db& db = dbs[start.name];
    if (start.how != wire::DatabaseHow::kContinue) {
      ++db.snapshots;
      db.differences += start.how == wire::DatabaseHow::kDifference;
      db.reason = start.reason;
      db.id = start.id;
      return;
    }
    if (db.id != start.id) db = Db{};
    db.id = start.id;
    if (db.position != start.from) out = Error(ErrorCode::kDiverged, start.name + " stands elsewhere");
  });
  if (!out.ok()) refuse_database(start.name, out.error());
}

void TestReplica::refuse_database(const std::string& name, const Error& why) {
  signal_.change([&] { database_error = why.message(); });
  refused_.insert(name);
  session_->refuse_database(stream_ids_[name], why.message());
}

void TestReplica::ahead(const std::string& name, const wire::Ahead& ahead) {
  if (declines_ahead) return session_->decline_ahead(ahead.stream_id);
  signal_.change([&] {
    Bytes& kept = dbs[name].ahead;
    if (ahead.offset_bytes == 0) kept.clear();
    if (ahead.offset_bytes == kept.size()) kept.insert(kept.end(), ahead.bytes.begin(), ahead.bytes.end());
  });
}

Result<Bytes> TestReplica::put_together(const std::string& name, const wire::LogSplice& splice) {
  const Bytes kept = db(name).ahead;
  ByteReader own(splice.own, "own bytes");
  Bytes piece;
  ByteWriter out(piece);
  for (const wire::LogSplice::Part& part : splice.parts) {
    if (part.ahead_offset_bytes + part.ahead_bytes > kept.size()) return Error(ErrorCode::kBusy, "pages are missing");
    out.bytes(TRY(own.bytes(part.own_bytes)));
    out.bytes(ByteView(kept).subspan(part.ahead_offset_bytes, part.ahead_bytes));
  }
  out.bytes(TRY(own.bytes(own.remaining())));
  return piece;
}

void TestReplica::log_piece(const std::string& name, const IncomingPiece& piece) {
  if (piece.splice) {
    const Result<Bytes> bytes = put_together(name, *piece.splice);
    return bytes.ok() ? log_piece(name, {.bytes = bytes.value()}) : refuse_database(name, bytes.error());
  }
  if (piece.ends) signal_.change([&] { dbs[name].ahead.clear(); });
  Partial& p = partial_[name];
  if (piece.begins) p = Partial{};
  p.bytes += piece.bytes.size();
  size_t room = options_.verified_bytes_max - std::min(options_.verified_bytes_max, p.head.size());
  ByteView kept = piece.bytes.first(std::min(room, piece.bytes.size()));
  p.head.insert(p.head.end(), kept.begin(), kept.end());
  p.tail.insert(p.tail.end(), piece.bytes.begin(), piece.bytes.end());
  if (p.tail.size() > kTailBytes) p.tail.erase(p.tail.begin(), p.tail.end() - kTailBytes);
  if (on_piece) on_piece(*session_);
  Status taken = piece.ends ? record_complete(name, p, p.bytes) : Status();
  if (!taken.ok()) refuse_database(name, taken.error());
}

Status TestReplica::record_complete(const std::string& name, const Partial& record, uint64_t bytes) {
  EndsSource source(record.head, record.tail, bytes);
  RecordReader reader = TRY(RecordReader::open(source));
  if (bytes <= record.head.size()) TRY(reader.verify());
  const RecordHeader& header = reader.header();
  Status out;
  signal_.change([&] {
    Db& db = dbs[name];
    bool follows = header.before == db.position.checksum && header.txid_first.value == db.position.txid.value + 1 &&
                   header.database == db.id;
    if (!follows) {
      out = Error(ErrorCode::kDiverged, name + ": TXID " + hex16(header.txid_first.value) + " does not follow on " +
                                            position_text(db.position));
      return;
    }
    db.position = {header.epoch, header.txid_last, reader.after()};
    ++db.records;
    applied_[name] = db.position.txid;
    if (header.flags & RecordHeader::kDrop) dbs.erase(name);
  });
  return out;
}

void TestReplica::snapshot_begin(const std::string& name, const IncomingSnapshot& snapshot) {
  partial_[name] = Partial{};
  partial_[name].snapshot_start = snapshot.start;
}

void TestReplica::sums_wanted(const std::string& name, const ChecksumRequest& question) {
  if (on_question) return on_question(*session_, stream_ids_[name], question);
  std::vector<Checksum> sums;
  for (size_t i = 0; i < question.answer_sums(); ++i) sums.push_back(Checksum{i + 1});
  session_->answer_sums(stream_ids_[name], std::move(sums));
}

void TestReplica::snapshot_piece(const std::string& name, ByteView bytes) {
  partial_[name].bytes += bytes.size();
  if (on_piece) on_piece(*session_);
}

void TestReplica::snapshot_end(const std::string& name, const Position& consistent_at) {
  signal_.change([&] {
    Db& db = dbs[name];
    db.position = partial_[name].snapshot_start;
    db.consistent_at = consistent_at;
    applied_[name] = db.position.txid;
  });
}

void TestReplica::database_ended(const std::string& name, wire::EndReason, const std::string&) {
  partial_.erase(name);
  applied_.erase(name);
  signal_.change([&] {
    if (dbs.contains(name)) dbs[name].ahead.clear();
  });
  if (refused_.erase(name) == 0) return;
  const Db db = this->db(name);
  session_->want_database({.name = name, .id = db.id, .position = db.position});
}

void TestReplica::primary_position(const std::string& name, const Position& position, TxId) {
  signal_.change([&] { dbs[name].primary = position; });
}

void TestReplica::end_of_read() {
  if (hold_acks) return;
  for (const auto& [name, txid] : applied_) session_->applied(name, txid, syncs ? txid : TxId{});
  applied_.clear();
}

void TestReplica::refused(const wire::Refuse& said) {
  signal_.change([&] { refuse = said; });
}

void TestReplica::goodbye(const wire::Goodbye& said) {
  signal_.change([&] { farewell = said; });
}

void TestReplica::session_ended(const Status& why) {
  session_ = nullptr;
  signal_.change([&] {
    ++ended;
    error = why.ok() ? "" : why.error().message();
  });
}

}  // namespace litefs::test
