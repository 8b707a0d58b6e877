#include "repl/fixture.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>

namespace litefs::test {

void LineSink::write(LogLevel, std::string_view line) {
  MutexLock lock(mutex_);
  lines_.emplace_back(line);
  changed_.notify_all();
}

bool LineSink::has(const std::string& part) {
  MutexLock lock(mutex_);
  return has_locked(part);
}

bool LineSink::comes(const std::string& part) {
  auto deadline = case_deadline();
  MutexLock lock(mutex_);
  while (!has_locked(part)) {
    if (!changed_.wait_until(mutex_, deadline)) return has_locked(part);
  }
  return true;
}

bool LineSink::has_locked(const std::string& part) {
  for (const std::string& line : lines_) {
    if (line.find(part) != std::string::npos) return true;
  }
  return false;
}

bool Signal::wait(const std::function<bool()>& condition) {
  // A condition may also look at what changes without a call of change().
  constexpr auto kAgain = std::chrono::milliseconds(20);
  MutexLock lock(mutex_);
  while (!condition()) {
    const auto now = std::chrono::steady_clock::now();
    if (now >= case_deadline()) return false;
    changed_.wait_until(mutex_, std::min(case_deadline(), now + kAgain));
  }
  return true;
}

void Signal::change(const std::function<void()>& fn) {
  {
    MutexLock lock(mutex_);
    fn();
  }
  changed_.notify_all();
}

// ---- primary
// ----------------------------------------------------------------------------------------

namespace {

class TestHold final : public LogHold {
 public:
  explicit TestHold(std::atomic<uint64_t>& through) : through_(through) {}
  void advance(TxId received) override { through_ = received.value; }

 private:
  std::atomic<uint64_t>& through_;
};

RecordPlace place_of(const LogEntryInfo& info) {
  RecordPlace place = RecordPlace::of(info);
  place.drops = info.position.checksum.value == 0;
  return place;
}

}  // namespace

// Reads on the primary's workers.
class TestFeed final : public LogFeed {
 public:
  struct State {
    std::unique_ptr<LogCursor> cursor;
    uint64_t record_done = 0;  // bytes of the current record already handed out
    bool in_record = false;
  };
  TestFeed(TestPrimary& primary, std::unique_ptr<LogCursor> cursor)
      : primary_(primary), state_(std::make_shared<State>()) {
    state_->cursor = std::move(cursor);
  }
  void read(size_t bytes_max, ReadDone done) override {
    primary_.workers_.post([&primary = primary_, state = state_, bytes_max, done] {
      auto answer = std::make_shared<Result<FeedChunk>>(read_some(*state, bytes_max));
      primary.thread_.loop().post([answer, done] { done(std::move(*answer)); });
    });
  }

 private:
  static Result<FeedChunk> read_some(State& s, size_t bytes_max) {
    auto bytes = std::make_shared<Bytes>();
    bytes->reserve(bytes_max);
    FeedChunk chunk;
    while (bytes->size() < bytes_max) {
      if (!s.in_record) {
        if (!TRY(s.cursor->next())) break;
        s.in_record = true;
        s.record_done = 0;
      }
      RecordPlace place = place_of(s.cursor->info());
      size_t n = std::min<size_t>(bytes_max - bytes->size(), static_cast<size_t>(place.record_bytes - s.record_done));
      size_t at = bytes->size();
      bytes->resize(at + n);  // reserved: views stay valid
      TRY(s.cursor->record().read(s.record_done, MutableByteView(*bytes).subspan(at)));
      chunk.pieces.push_back({.place = place, .offset_bytes = s.record_done, .bytes = ByteView(*bytes).subspan(at, n)});
      s.record_done += n;
      if (s.record_done == place.record_bytes) s.in_record = false;
    }
    chunk.owner = bytes;
    return chunk;
  }

  TestPrimary& primary_;
  std::shared_ptr<State> state_;
};

namespace {

// "start position", then filler.
class TestSnapshot final : public SnapshotFeed {
 public:
  TestSnapshot(TestPrimary& primary, const Position& at, size_t bytes, bool compares)
      : primary_(primary), at_(at), left_(bytes), compares_(compares) {}
  void answer(std::vector<Checksum> sums) override { primary_.answers.push_back(std::move(sums)); }
  void read(size_t bytes_max, ReadDone done) override {
    EventLoop& loop = primary_.thread().loop();
    if (compares_ && asked_ < primary_.questions.size()) {
      auto chunk = std::make_shared<SnapshotChunk>();
      chunk->question = primary_.questions[asked_++];
      loop.post([chunk, done] { done(std::move(*chunk)); });
      return;
    }
    if (left_ > 0 && was_read_ && primary_.busy_reads > 0) {
      --primary_.busy_reads;
      loop.post([done] { done(Error(ErrorCode::kBusy, "a transaction in flight has them")); });
      return;
    }
    was_read_ = true;
    size_t n = std::min(left_, bytes_max);
    left_ -= n;
    auto chunk = std::make_shared<SnapshotChunk>();
    chunk->bytes.assign(n, 0x5a);
    chunk->last = left_ == 0;
    chunk->consistent_at = at_;
    loop.post([chunk, done] { done(std::move(*chunk)); });
  }

 private:
  TestPrimary& primary_;
  Position at_;
  size_t left_;
  bool compares_;
  size_t asked_ = 0;
  bool was_read_ = false;
};

}  // namespace

TestPrimary::TestPrimary(const std::string& directory, const TestPrimaryOptions& options, std::shared_ptr<LogSink> sink)
    : options_(options), directory_(directory), log_(std::move(sink)), random_(test_seed()) {
  thread_.call([this] {
    auto server = PeerServer::listen(thread_.loop(), *this, *clock_, log_, options_.session, "127.0.0.1:0");
    server_ = std::move(server).value();
    port_ = server_->port();
    sampler_ = thread_.loop().timer([this] {
      for (const ReplicaStatus& s : server_->status()) {
        if (s.queued_bytes > queue_peak_) queue_peak_ = s.queued_bytes;
      }
    });
    sampler_->start(1, 1);
  });
}

TestPrimary::~TestPrimary() {
  thread_.call([this] {
    sampler_.reset();
    server_.reset();
  });
  workers_.stop();
}

TestPrimary::Db& TestPrimary::db_locked(const std::string& name) {
  auto [found, is_new] = databases_.try_emplace(name);
  Db& db = found->second;
  if (is_new || db.dropped) {
    db = Db{};
    db.id = DatabaseId{random_() | 1};
    auto log = ChangeLog::open(*files_, directory_ + "/" + name + hex16(db.id.value), {}, std::nullopt, log_);
    db.log = std::move(log).value();
  }
  return db;
}

RecordHeader TestPrimary::header_locked(const Db& db, size_t page_size, uint32_t pages) {
  RecordHeader h;
  h.flags = db.position.txid.value == 0 ? RecordHeader::kCreate : 0;
  h.database = db.id;
  h.page_size = static_cast<uint32_t>(page_size);
  h.size_after = pages;
  h.epoch = options_.identity.epoch;
  h.txid_first = h.txid_last = TxId{db.position.txid.value + 1};
  h.wall_ms = clock_->wall_ms();
  h.before = db.position.checksum;
  h.origin = options_.identity.node;
  return h;
}

// Under the mutex, so that batches are posted in the order of the log.
void TestPrimary::tell(const std::string& name, const Db& db, CommitBatch batch) {
  batch.id = db.id;
  auto shared = std::make_shared<const CommitBatch>(std::move(batch));
  thread_.loop().post([this, name, shared] { server_->committed(name, shared); });
}

Position TestPrimary::commit(const std::string& name, size_t bytes) {
  MutexLock lock(mutex_);
  Db& db = db_locked(name);
  size_t page_size = 512;
  while (page_size < bytes && page_size < 65536) page_size *= 2;
  uint32_t pages = static_cast<uint32_t>(std::max<size_t>(bytes / page_size, 1));
  RecordHeader header = header_locked(db, page_size, pages);
  RecordEncoder encoder(codec_, header);
  Bytes page(page_size);
  for (uint32_t p = 1; p <= pages; ++p) {
    for (size_t i = 0; i < page.size(); i += 8) store_le64(page.data() + i, random_());
    encoder.add_page(p, page, page_hash(p, page), {});
  }
  Checksum after{random_() | 1};
  encoder.finish(after);
  CommitBatch::Record record;
  record.bytes = encoder.take();
  LogEntryInfo info{.position = {header.epoch, header.txid_last, after},
                    .before = header.before,
                    .txid_first = header.txid_first,
                    .wall_ms = header.wall_ms,
                    .record_bytes = record.bytes.size()};
  db.log->append({{.info = info, .record = record.bytes}}).value();
  record.info = info;
  db.position = info.position;
  CommitBatch batch{.id = {}, .before = {}, .after = db.position, .records = {}, .bytes = record.bytes.size()};
  batch.records.push_back(std::move(record));
  tell(name, db, std::move(batch));
  return db.position;
}

Position TestPrimary::commit_large(const std::string& name, size_t pages) {
  MutexLock lock(mutex_);
  Db& db = db_locked(name);
  RecordHeader header = header_locked(db, 65536, static_cast<uint32_t>(pages));
  RecordEncoder encoder(codec_, header);
  Bytes page(65536);
  db.log->begin_large().value();
  for (Pgno p = 1; p <= pages; ++p) {
    for (size_t i = 0; i < page.size(); i += 8) store_le64(page.data() + i, random_());
    encoder.add_page(p, page, page_hash(p, page), {});
    db.log->append_large(encoder.take()).value();
  }
  return finish_large(name, db, header, encoder);
}

void TestPrimary::spill(const std::string& name, const std::vector<Pgno>& pgnos) {
  MutexLock lock(mutex_);
  auto& frames = databases_.at(name).frames;
  for (const Pgno pgno : pgnos) {
    Bytes page(4096);
    // Every other one can be compressed, each to another length.
    const size_t random_bytes = pgno % 2 == 0 ? page.size() : 3000 + random_() % 500;
    for (size_t i = 0; i < random_bytes; i += 8) store_le64(page.data() + i, random_());
    const auto frame = std::find_if(frames.begin(), frames.end(), [&](const auto& one) { return one.first == pgno; });
    if (frame == frames.end()) {
      frames.emplace_back(pgno, std::move(page));
    } else {
      frame->second = std::move(page);
    }
  }
  thread_.loop().post([this, name] { server_->spilled(name); });
}

void TestPrimary::roll_back(const std::string& name) {
  MutexLock lock(mutex_);
  databases_.at(name).frames.clear();
}

void TestPrimary::read_spilled(const std::string& name, const Position& after, uint32_t frames,
                               const SpilledDone& done) {
  ++spill_reads;
  MutexLock lock(mutex_);
  const Db& db = databases_.at(name);
  SpilledPages spilled{.frames = frames > db.frames.size() ? 0 : frames};
  const size_t end = std::min(db.frames.size(), spilled.frames + SpilledPages::kReadBytes / 4096);
  for (; db.position == after && spilled.frames < end; ++spilled.frames) {
    const auto& [pgno, page] = db.frames[spilled.frames];
    Bytes bytes;
    const PageEncoding encoding = codec_.encode(page, {}, bytes);
    append_record_page(spilled.pages, 1, {pgno, encoding, page_hash(pgno, page), bytes});
  }
  thread_.loop().post([spilled, done] { done(spilled); });
}

Position TestPrimary::commit_spilled(const std::string& name) {
  MutexLock lock(mutex_);
  Db& db = databases_.at(name);
  const std::map<Pgno, Bytes> pages(db.frames.begin(), db.frames.end());
  db.frames.clear();
  const RecordHeader header = header_locked(db, 4096, pages.rbegin()->first);
  RecordEncoder encoder(codec_, header);
  db.log->begin_large().value();
  for (const auto& [pgno, page] : pages) encoder.add_page(pgno, page, page_hash(pgno, page), {});
  return finish_large(name, db, header, encoder);
}

Position TestPrimary::finish_large(const std::string& name, Db& db, const RecordHeader& header,
                                   RecordEncoder& encoder) {
  Checksum after{random_() | 1};
  encoder.finish(after);
  db.log->append_large(encoder.take()).value();
  LogEntryInfo info{.position = {header.epoch, header.txid_last, after},
                    .before = header.before,
                    .txid_first = header.txid_first,
                    .wall_ms = header.wall_ms};
  db.log->commit_large(info).value();
  db.position = info.position;
  tell(name, db, CommitBatch{.id = {}, .before = {}, .after = db.position, .records = {}, .bytes = 0});
  return db.position;
}

void TestPrimary::drop(const std::string& name) {
  MutexLock lock(mutex_);
  Db& db = db_locked(name);
  RecordHeader header = header_locked(db, 0, 0);
  header.flags = RecordHeader::kDrop;
  RecordEncoder encoder(codec_, header);
  encoder.finish(Checksum{0});
  CommitBatch::Record record;
  record.bytes = encoder.take();
  LogEntryInfo info{.position = {header.epoch, header.txid_last, Checksum{0}},
                    .before = header.before,
                    .txid_first = header.txid_first,
                    .wall_ms = header.wall_ms,
                    .record_bytes = record.bytes.size()};
  db.log->append({{.info = info, .record = record.bytes}}).value();
  record.info = info;
  record.drops = true;
  db.position = info.position;
  db.dropped = true;
  CommitBatch batch{.id = {}, .before = {}, .after = db.position, .records = {}, .bytes = record.bytes.size()};
  batch.records.push_back(std::move(record));
  tell(name, db, std::move(batch));
}

Position TestPrimary::position(const std::string& name) {
  MutexLock lock(mutex_);
  return databases_.at(name).position;
}

void TestPrimary::clear_log(const std::string& name) {
  MutexLock lock(mutex_);
  databases_.at(name).log->clear().value();
}

std::vector<ReplicaStatus> TestPrimary::status() {
  return thread_.call([this] { return server_->status(); });
}

bool TestPrimary::wait_replicas(size_t count) {
  return signal_.wait([&] { return replicas_ == static_cast<int>(count); });
}

bool TestPrimary::wait_acknowledged(size_t count) {
  return signal_.wait([&] { return acknowledged_.size() == count; });
}

NodeIdentity TestPrimary::identity() { return options_.identity; }

bool TestPrimary::is_primary(std::string* primary_url) {
  *primary_url = options_.primary_url;
  return options_.primary;
}

PrimaryDatabase TestPrimary::describe(const std::string& name, const Db& db) {
  const bool is_readable = readable;
  return {.name = name, .id = is_readable ? db.id : DatabaseId{}, .position = db.position, .readable = is_readable};
}

std::vector<PrimaryDatabase> TestPrimary::databases() {
  MutexLock lock(mutex_);
  std::vector<PrimaryDatabase> out;
  for (const auto& [name, db] : databases_) {
    if (!db.dropped) out.push_back(describe(name, db));
  }
  return out;
}

std::optional<PrimaryDatabase> TestPrimary::database(const std::string& name) {
  MutexLock lock(mutex_);
  const auto found = databases_.find(name);
  if (found == databases_.end() || found->second.dropped) return std::nullopt;
  return describe(name, found->second);
}

std::unique_ptr<LogHold> TestPrimary::hold_log(const std::string&, DatabaseId, TxId) {
  return std::make_unique<TestHold>(held_through);
}

void TestPrimary::open_feed(const std::string& name, DatabaseId id, const Position& position, FeedDone done) {
  ++feeds;
  workers_.post([this, name, id, position, done] {
    auto open = [&]() -> Result<std::unique_ptr<LogFeed>> {
      MutexLock lock(mutex_);
      if (fail_feeds) return Error(ErrorCode::kIo, "the disk of this test is broken");
      auto found = databases_.find(name);
      if (found == databases_.end()) return Error(ErrorCode::kNotFound, "no such database");
      Db& db = found->second;
      if (id != db.id) return Error(ErrorCode::kDiverged, "another database");
      if (!db.log->last() && position != db.position) {
        return Error(ErrorCode::kNotFound, "the log is empty");
      }
      std::unique_ptr<LogCursor> cursor = TRY(db.log->read_after(position));
      return std::unique_ptr<LogFeed>(std::make_unique<TestFeed>(*this, std::move(cursor)));
    };
    auto answer = std::make_shared<Result<std::unique_ptr<LogFeed>>>(open());
    thread_.loop().post([answer, done] { done(std::move(*answer)); });
  });
}

void TestPrimary::start_snapshot(const std::string& name, bool compares, SnapshotDone done) {
  ++snapshots;
  workers_.post([this, name, compares, done] {
    auto answer = std::make_shared<Result<SnapshotStart>>(Error(ErrorCode::kNotFound, "no database"));
    {
      MutexLock lock(mutex_);
      auto found = databases_.find(name);
      if (found != databases_.end() && !found->second.dropped) {
        const Db& db = found->second;
        *answer = SnapshotStart{.id = db.id,
                                .start = db.position,
                                .estimated_bytes = snapshot_bytes,
                                .page_size = 4096,
                                .size_pages = 1000,
                                .feed = std::make_unique<TestSnapshot>(*this, db.position, snapshot_bytes, compares)};
      }
    }
    thread_.loop().post([answer, done] { done(std::move(*answer)); });
  });
}

void TestPrimary::replica_joined(const NodeIdentity&) {
  signal_.change([&] { acknowledged_.clear(); });
  signal_.change([this] { ++replicas_; });
}

void TestPrimary::replica_left(const NodeIdentity&, const Status&) {
  signal_.change([this] { --replicas_; });
}

void TestPrimary::replica_acked(NodeId, const std::string& name, TxId, TxId) {
  signal_.change([&] { acknowledged_.insert(name); });
}

void TestPrimary::higher_epoch_seen(Epoch epoch, NodeId) { epoch_seen = epoch.value; }

}  // namespace litefs::test
