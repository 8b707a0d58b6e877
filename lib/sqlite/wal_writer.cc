#include "sqlite/wal_writer.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <optional>
#include <string>

#include "env/write_watch.h"
#include "sqlite/empty_wal_index.h"
#include "sqlite/header.h"
#include "sqlite/wal_checkpoint.h"

namespace litefs {
namespace {

// What a writer keeps of its buffer between transactions: there may be thousands of writers.
constexpr size_t kKeptBytes = 64 * 1024;
// For a lock that is lent: enough for BEGIN IMMEDIATE and COMMIT.
constexpr int kReclaimTries = 8;
constexpr int64_t kReclaimPauseUs = 100;
constexpr int kAttachTries = 250;
constexpr int64_t kAttachPauseUs = 1000;

// WAL_CKPT, WAL_RECOVER and the read locks lie side by side.
constexpr uint64_t kRecoveryLocks = kDmsByte - kWalCheckpointLock;

}  // namespace

struct WalWriter::State {
  State(WalWriterFiles files_in, std::unique_ptr<LockClient> locks_in, const WalWriterOptions& options_in,
        Random& random_in)
      : files(std::move(files_in)), locks(std::move(locks_in)), options(options_in), random(random_in) {}

  // Attaching.
  Status join_shared_memory();
  Status load_or_recover();
  Status adopt(const WalIndexHeader& header);
  Status recover();
  Status check_database();
  Error other_page_size(uint32_t found) const;

  // Writing.
  // The WAL or its index has been unlinked: what is written there nobody finds who opens the database.
  Result<bool> has_lost_files();
  Status reclaim_write_lock();
  // A connection that opens holds some locks for a moment. To give up would free WAL_WRITE for applications.
  Result<HeldLock> lock_shm_soon(uint64_t start, uint64_t length, LockKind kind) {
    for (int tries = 1;; ++tries) {
      Result<HeldLock> lock = lock_shm(start, length, kind);
      if (lock.ok() || lock.error().code() != ErrorCode::kBusy || tries == kAttachTries) return lock;
      sleep_us(kAttachPauseUs);
    }
  }
  Status prepare_generation(bool may_restart = true);
  Status restart_if_possible();
  void start_generation();
  Status write_wal_header();
  void seal_last_frame(Pgno commit_size);
  Status enter_run();
  Status write_run();
  Status read_page(Pgno pgno, MutableByteView page);

  // Checkpoints.
  Status backfill(uint32_t from, uint32_t to, bool sync);

  size_t frame_bytes() const { return kWalFrameHeaderBytes + options.page_size; }
  size_t frames_in_run() const { return run.size() / frame_bytes(); }
  uint64_t frame_offset(uint32_t frame) const {
    return kWalHeaderBytes + static_cast<uint64_t>(frame - 1) * frame_bytes();
  }
  Result<HeldLock> lock_shm(uint64_t start, uint64_t length, LockKind kind) {
    return HeldLock::take(*locks, LockFile::kShm, start, length, kind);
  }

  // The order of these is the order of their end, backwards: the mapping goes before DMS, DMS
  // before the files.
  WalWriterFiles files;
  std::unique_ptr<LockClient> locks;
  std::optional<HeldLock> shared;         // the database
  std::optional<HeldLock> write;          // WAL_WRITE
  std::optional<HeldLock> read;           // in its place, while that is lent
  std::optional<HeldLock> no_checkpoint;  // READ0, during a loan
  std::optional<HeldLock> probe;          // READ0, while transactions are watched for
  bool is_lent_for_checkpoint = false;
  std::optional<HeldLock> dms;
  std::unique_ptr<WalIndexWriter> index;

  WalWriterOptions options;
  Random& random;

  WalIndexHeader published;
  Pgno size_pages = 0;
  // As in the file, or about to be written there.
  std::optional<WalHeader> wal_header;
  enum class Generation {
    kUnknown,  // max_frame is 0: to be begun
    kBegun,    // in the wal-index, its header not yet in the file
    kReady,
  };
  Generation generation = Generation::kUnknown;
  // The database holds pages of a checkpoint without sync.
  bool database_unsynced = false;

  enum class Phase { kIdle, kOpen, kPrepared, kFailed };
  Phase phase = Phase::kIdle;
  Bytes run;               // frames not written yet, the last one not sealed
  uint32_t run_first = 0;  // frame number of the run's first
  uint32_t entered = 0;    // frames up to here are in the wal-index
  WalChecksum running;     // after the last sealed frame
  Pgno size_after = 0;     // of the prepared transaction
};

WalWriter::WalWriter(std::unique_ptr<State> state) : state_(std::move(state)) {}

WalWriter::~WalWriter() { abort(); }

WalAnchor WalWriter::end() const { return state_->published.anchor(); }

Pgno WalWriter::size_pages() const { return state_->size_pages; }

File& WalWriter::database_file() { return *state_->files.database; }

File& WalWriter::wal_file() { return *state_->files.wal; }

uint32_t WalWriter::frames_to_checkpoint() const {
  uint32_t max_frame = state_->published.max_frame;
  return max_frame - std::min(max_frame, state_->index->checkpoint_info().backfilled);
}

Status WalWriter::sync() { return state_->files.wal->sync(); }

Status WalWriter::read_page(Pgno pgno, MutableByteView page) { return state_->read_page(pgno, page); }

Status WalWriter::State::read_page(Pgno pgno, MutableByteView page) {
  CHECK_EQ(page.size(), options.page_size);
  // What is backfilled is in the database, and whoever moves more of the WAL there meanwhile moves
  // what we find in the WAL itself.
  uint32_t backfilled = index->checkpoint_info().backfilled;
  uint32_t frame = index->find(pgno, published.max_frame, backfilled);
  if (frame != 0) return files.wal->read_exactly(frame_offset(frame) + kWalFrameHeaderBytes, page);
  size_t n = TRY(files.database->read_at(static_cast<uint64_t>(pgno - 1) * options.page_size, page));
  std::memset(page.data() + n, 0, page.size() - n);
  return {};
}

Result<bool> WalWriter::State::has_lost_files() { return !TRY(files.wal->has_name()) || !TRY(files.shm->has_name()); }

Result<bool> WalWriter::has_lost_files() { return state_->has_lost_files(); }

Result<bool> WalWriter::is_alone() {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kIdle);
  if (TRY(s.has_lost_files())) return false;
  const Status alone = s.dms->convert(LockKind::kExclusive);
  if (alone.ok()) return true;
  if (alone.error().code() == ErrorCode::kBusy) return false;
  return alone.error();
}

Result<bool> WalWriter::has_connections() {
  if (!TRY(is_alone())) return true;
  TRY(state_->dms->convert(LockKind::kShared));
  return false;
}

Status WalWriter::share_write_lock() {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kIdle && s.write);
  return s.write->convert(LockKind::kShared);
}

void WalWriter::lend() {
  State& s = *state_;
  if (!s.write || s.no_checkpoint || s.phase != State::Phase::kIdle || !s.options.lends || !s.options.lends()) return;
  Result<HeldLock> read = s.lock_shm(wal_read_lock(kWalReaders - 1), 1, LockKind::kShared);
  if (!read.ok()) return;  // a reader is just moving that mark
  s.read.emplace(std::move(read).value());
  s.write.reset();
}

bool WalWriter::is_unread() { return state_->lock_shm(wal_read_lock(0), kWalReaders, LockKind::kExclusive).ok(); }

bool WalWriter::awaits_readers() {
  return frames_to_checkpoint() == 0 && !state_->lock_shm(wal_read_lock(1), kWalReaders - 1, LockKind::kExclusive).ok();
}

Status WalWriter::restart_if_unread() {
  CHECK(state_->phase == State::Phase::kIdle);
  const HeldLock no_reader = TRY(state_->lock_shm(wal_read_lock(0), 1, LockKind::kExclusive));
  return state_->prepare_generation();
}

// walTryBeginRead takes a mark that is at the WAL's end as it is, and moves a lower one there. A connection that may
// only read the index needs some mark that is in use.
bool WalWriter::probe_transactions() {
  State& s = *state_;
  if (s.phase != State::Phase::kIdle || !s.write || s.no_checkpoint || s.is_lent_for_checkpoint) return false;
  const bool was_probing = s.probe.has_value();
  if (!was_probing) {
    Result<HeldLock> probe = s.lock_shm(wal_read_lock(0), 1, LockKind::kExclusive);
    if (!probe.ok()) return true;
    s.probe.emplace(std::move(probe).value());
  }
  const uint32_t cleared = s.published.max_frame == 0 ? kReadMarkUnused : 0;
  bool has_begun = false;
  for (int reader = 1; reader < kWalReaders; ++reader) {
    const Result<HeldLock> mark = s.lock_shm(wal_read_lock(reader), 1, LockKind::kExclusive);
    has_begun = has_begun || !mark.ok() || (was_probing && s.index->checkpoint_info().read_marks[reader] != cleared);
    if (mark.ok()) s.index->set_read_mark(reader, cleared);
  }
  return has_begun;
}

void WalWriter::end_probe() {
  State& s = *state_;
  if (!s.probe) return;
  if (const Result<HeldLock> mark = s.lock_shm(wal_read_lock(1), 1, LockKind::kExclusive); mark.ok())
    s.index->set_read_mark(1, s.published.max_frame);
  s.probe.reset();
}

Status WalWriter::begin_loan(Lending how, bool may_restart) {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kIdle);
  if (how == Lending::kCheckpoint) {
    TRY(s.reclaim_write_lock());
    // The WAL may be the only durable copy of what this writer has checkpointed.
    if (s.database_unsynced) TRY(s.files.database->sync());
    TRY(s.write->convert(LockKind::kShared));
    s.is_lent_for_checkpoint = true;
    return {};
  }
  // The application writes the header of an empty WAL itself.
  TRY(s.published.max_frame == 0 ? s.reclaim_write_lock() : s.prepare_generation(may_restart));
  HeldLock no_checkpoint = TRY(s.lock_shm(wal_read_lock(0), 1, LockKind::kShared));
  s.read.emplace(TRY(s.lock_shm(wal_read_lock(kWalReaders - 1), 1, LockKind::kShared)));
  if (how == Lending::kShared) TRY(s.write->convert(LockKind::kShared));
  if (how == Lending::kReleased) s.write.reset();
  s.no_checkpoint.emplace(std::move(no_checkpoint));
  return {};
}

void WalWriter::lend_database_lock() {
  State& s = *state_;
  CHECK(s.no_checkpoint && !s.write);
  // The connection would restart a WAL that is completely checkpointed.
  if (s.published.max_frame == 0 || frames_to_checkpoint() != 0) s.shared.reset();
}

Result<bool> WalWriter::publish_for_borrower(const WalAnchor& end) {
  State& s = *state_;
  if (s.shared) return false;
  const Result<HeldLock> write = s.lock_shm(kWalWriteLock, 1, LockKind::kExclusive);
  if (!write.ok() && write.error().code() != ErrorCode::kBusy) return write.error();
  if (!write.ok() || TRY(has_connections())) return false;
  const Error changed(ErrorCode::kInvalid, s.files.wal->path() + " has changed during a commit");
  Bytes frame(kWalHeaderBytes);
  TRY(s.files.wal->read_exactly(0, frame));
  const std::optional<WalHeader> wal = TRY(WalHeader::parse(frame));
  if (!wal) return changed;
  WalIndexHeader header = s.published;
  WalChecksum& running = header.frame_checksum;
  if (header.max_frame == 0) running = wal->checksum;
  TRY(s.index->refresh());
  s.index->clean_above(header.max_frame);
  frame.resize(s.frame_bytes());
  while (header.max_frame < end.frame) {
    const uint64_t at = s.frame_offset(++header.max_frame);
    TRY(s.files.wal->read_exactly(at, frame));
    running = wal_checksum(wal->big_endian, ByteView(frame).first(8), running);
    running = wal_checksum(wal->big_endian, ByteView(frame).subspan(kWalFrameHeaderBytes), running);
    if (header.max_frame == end.frame && running != end.checksum) return changed;
    store_be32(frame.data() + 8, end.salts.salt1);
    store_be32(frame.data() + 12, end.salts.salt2);
    store_be32(frame.data() + 16, running.a);
    store_be32(frame.data() + 20, running.b);
    TRY(s.files.wal->write_at(at, ByteView(frame).first(kWalFrameHeaderBytes)));
    TRY(s.index->append(header.max_frame, load_be32(frame.data())));
  }
  ++header.change;
  header.page_size = s.options.page_size;
  header.size_pages = load_be32(frame.data() + 4);
  header.big_endian_checksum = wal->big_endian;
  header.salts = end.salts;
  s.index->write_header(header);
  TRY(s.index->status());
  return true;
}

Result<bool> WalWriter::follow_loan() {
  State& s = *state_;
  TRY(s.index->refresh());
  const std::optional<WalIndexHeader> header = s.index->header();
  if (header && s.is_lent_for_checkpoint && header->max_frame == 0 && header->salts != s.published.salts) {
    TRY(s.files.database->sync());  // the application's own setting may leave that out
    s.published = *header;
    s.wal_header.reset();
  }
  if (!header || header->max_frame == s.published.max_frame) return false;
  if (header->salts != s.published.salts) {
    uint8_t bytes[kWalHeaderBytes];
    TRY(s.files.wal->read_exactly(0, bytes));
    s.wal_header = TRY(WalHeader::parse(bytes));
  }
  if (s.locks->has_own_cache()) {
    // The index is a copy there, which lacks the application's entries.
    std::unique_ptr<WalIndexWriter> index = TRY(WalIndexWriter::open(*s.files.shm));
    TRY(index->map_to(std::max(header->max_frame, s.published.max_frame)));
    s.index = std::move(index);
  }
  TRY(s.index->map_to(header->max_frame));
  s.published = *header;
  s.size_pages = header->size_pages;
  s.generation = State::Generation::kReady;
  return true;
}

Status WalWriter::reclaim_loan() {
  State& s = *state_;
  if (s.write) return s.write->convert(LockKind::kExclusive);
  HeldLock write = TRY(s.lock_shm(kWalWriteLock, 1, LockKind::kExclusive));
  if (!s.shared) s.shared.emplace(TRY(take_shared(*s.locks)));
  s.write.emplace(std::move(write));
  return {};
}

void WalWriter::end_loan() {
  State& s = *state_;
  s.no_checkpoint.reset();
  s.is_lent_for_checkpoint = false;
  s.read.reset();
  // A writer that has not committed leaves the frames that it has spilled in the index, and its own salts in the WAL.
  if (s.index->refresh().ok()) s.index->clean_above(s.published.max_frame);
  // One that died as it published leaves a torn header, which no reader can mend without the lock.
  if (!s.index->header()) s.index->write_header(s.published);
  if (s.published.max_frame == 0) s.generation = State::Generation::kUnknown;
  lend();
}

Status WalWriter::State::reclaim_write_lock() {
  if (no_checkpoint || is_lent_for_checkpoint)
    return Error(ErrorCode::kBusy, "an application is writing on this replica");
  probe.reset();
  for (int tries = 1; !write; ++tries) {
    Result<HeldLock> taken = lock_shm(kWalWriteLock, 1, LockKind::kExclusive);
    if (taken.ok()) {
      write.emplace(std::move(taken).value());
    } else if (taken.error().code() != ErrorCode::kBusy || tries == kReclaimTries) {
      return taken.error().with_context("an application has begun a write transaction on this replica");
    } else {
      sleep_us(kReclaimPauseUs);
    }
  }
  read.reset();
  return {};
}

Status WalWriter::State::prepare_generation(bool may_restart) {
  if (TRY(has_lost_files())) {
    return Error(ErrorCode::kBusy, files.wal->path() + " or its -shm was removed or replaced while in use");
  }
  TRY(reclaim_write_lock());
  TRY(index->refresh());
  if (may_restart) TRY(restart_if_possible());
  TRY(keep_spare_mark(*index, *locks));
  if (generation == Generation::kUnknown) start_generation();
  TRY(index->status());
  return generation == Generation::kBegun ? write_wal_header() : Status();
}

Status WalWriter::begin() {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kIdle);
  TRY(s.prepare_generation());
  s.run.clear();
  s.run_first = s.published.max_frame + 1;
  s.entered = s.published.max_frame;
  s.running = s.published.frame_checksum;
  s.phase = State::Phase::kOpen;
  return {};
}

// walRestartLog. A reader that uses the WAL holds one of READ1 to READ4. WAL_CKPT keeps out a
// checkpointer of another process that has read the old header, and would take the new generation's
// frames for the old one's.
Status WalWriter::State::restart_if_possible() {
  if (published.max_frame == 0) return {};
  if (index->checkpoint_info().backfilled != published.max_frame) return {};
  Result<HeldLock> checkpoint = lock_shm(kWalCheckpointLock, 1, LockKind::kExclusive);
  if (!checkpoint.ok()) {
    return checkpoint.error().code() == ErrorCode::kBusy ? Status() : checkpoint.error();
  }
  Result<HeldLock> readers = lock_shm(wal_read_lock(1), kWalReaders - 1, LockKind::kExclusive);
  if (!readers.ok()) {
    return readers.error().code() == ErrorCode::kBusy ? Status() : readers.error();
  }
  start_generation();
  index->set_read_mark(1, 0);
  for (int i = 2; i < kWalReaders; ++i) index->set_read_mark(i, i == kSpareReader ? 0 : kReadMarkUnused);
  return {};
}

// walRestartHdr, but for its order: a death behind the header would leave nBackfill above
// max_frame, and readers would pass over the new generation's frames. Before the header it only
// says that nothing is backfilled.
void WalWriter::State::start_generation() {
  WalHeader header;
  header.page_size = options.page_size;
  uint8_t salt[8];
  random.fill(salt);
  header.salts = {load_be32(salt), load_be32(salt + 4)};
  if (wal_header) {
    header.checkpoint_sequence = wal_header->checkpoint_sequence + 1;
    // After the index's, which is ahead of the file's where somebody restarted the WAL and wrote
    // nothing.
    header.salts.salt1 = published.salts.salt1 + 1;
  }
  uint8_t bytes[kWalHeaderBytes];
  header.store(bytes);
  header.checksum = {load_be32(bytes + 24), load_be32(bytes + 28)};

  published.max_frame = 0;
  published.big_endian_checksum = false;
  published.salts = header.salts;
  published.frame_checksum = header.checksum;
  index->set_backfilled(0);
  index->set_backfill_attempted(0);
  index->write_header(published);
  wal_header = header;
  generation = Generation::kBegun;
}

// After the index and without locks: whoever dies before it leaves an empty index over a generation
// that is in the database already, and readers need not wait for the device.
Status WalWriter::State::write_wal_header() {
  uint8_t bytes[kWalHeaderBytes];
  wal_header->store(bytes);
  TRY(files.wal->write_at(0, bytes));
  // Else the head of the old generation might survive a power cut without its overwritten rest, and
  // lay old pages over the database (SQLite's ticket ff5be73dee). Where the database itself is not
  // synced, the owner has said that it brings both up again.
  if (!database_unsynced) TRY(files.wal->sync());
  generation = Generation::kReady;
  // As SQLite does by journal_size_limit. The index says that the WAL is empty, so nobody reads there. Behind the
  // header: a crash in between would leave the head of the old generation valid, without its rest.
  if (database_unsynced || TRY(files.wal->info()).size_bytes <= options.kept_wal_bytes) return {};
  return files.wal->truncate(options.kept_wal_bytes);
}

Status WalWriter::add_page(Pgno pgno, ByteView page) {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kOpen);
  CHECK_EQ(page.size(), s.options.page_size);
  // Until this has gone well.
  s.phase = State::Phase::kFailed;
  if (pgno == 0 || pgno == lock_page(s.options.page_size)) {
    return Error(ErrorCode::kInvalid, "page " + std::to_string(pgno) + " cannot be written to a WAL");
  }
  if (!s.run.empty()) s.seal_last_frame(0);
  if (s.run.size() + s.frame_bytes() > std::max(kRunBytes, s.frame_bytes())) {
    TRY(s.enter_run());
    TRY(s.write_run());
  }
  if (s.run_first + s.frames_in_run() >= kReadMarkUnused) {
    return Error(ErrorCode::kNoSpace, s.files.wal->path() + " has no more frame numbers");
  }
  uint8_t header[kWalFrameHeaderBytes] = {};
  store_be32(header, pgno);
  store_be32(header + 8, s.published.salts.salt1);
  store_be32(header + 12, s.published.salts.salt2);
  s.run.insert(s.run.end(), header, header + sizeof header);
  s.run.insert(s.run.end(), page.begin(), page.end());
  s.phase = State::Phase::kOpen;
  return {};
}

// The last frame waits with its checksum until it is known whether it is the commit frame.
void WalWriter::State::seal_last_frame(Pgno commit_size) {
  uint8_t* frame = run.data() + run.size() - frame_bytes();
  store_be32(frame + 4, commit_size);
  bool big_endian = published.big_endian_checksum;
  running = wal_checksum(big_endian, ByteView(frame, 8), running);
  running = wal_checksum(big_endian, ByteView(frame + kWalFrameHeaderBytes, options.page_size), running);
  store_be32(frame + 16, running.a);
  store_be32(frame + 20, running.b);
}

Status WalWriter::State::enter_run() {
  for (size_t at = 0; at < run.size(); at += frame_bytes()) {
    TRY(index->append(entered + 1, load_be32(run.data() + at)));
    ++entered;
  }
  return {};
}

Status WalWriter::State::write_run() {
  TRY(files.wal->write_at(frame_offset(run_first), run));
  run_first += static_cast<uint32_t>(frames_in_run());
  run.clear();
  return {};
}

Result<WalAnchor> WalWriter::prepare(Pgno size_after) {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kOpen);
  s.phase = State::Phase::kFailed;
  if (s.run.empty() || size_after == 0) {
    return Error(ErrorCode::kInvalid, "a transaction of no pages cannot be written to a WAL");
  }
  s.seal_last_frame(size_after);
  // All that can fail but for the write itself: once a commit frame is in the file, a recovery
  // publishes it.
  TRY(s.enter_run());
  s.phase = State::Phase::kPrepared;
  s.size_after = size_after;
  return WalAnchor{s.published.salts, s.entered, s.running};
}

Status WalWriter::publish() {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kPrepared);
  s.phase = State::Phase::kFailed;
  TRY(s.write_run());
  ++s.published.change;
  s.published.page_size = s.options.page_size;
  s.published.max_frame = s.entered;
  s.published.size_pages = s.size_after;
  s.published.frame_checksum = s.running;
  s.index->write_header(s.published);
  TRY(s.index->status());
  s.size_pages = s.size_after;
  if (s.run.capacity() > std::max(kKeptBytes, 2 * s.frame_bytes())) Bytes().swap(s.run);
  s.phase = State::Phase::kIdle;
  lend();
  return {};
}

void WalWriter::abort() {
  State& s = *state_;
  if (s.phase == State::Phase::kIdle) return;
  // Readers pass over entries above max_frame, but a search gets slow among many of them.
  if (s.entered != s.published.max_frame) s.index->clean_above(s.published.max_frame);
  Bytes().swap(s.run);
  s.phase = State::Phase::kIdle;
}

// ---- attaching: joining the wal-index, or recovering it ----

Result<std::unique_ptr<WalWriter>> WalWriter::attach(WalWriterFiles files, std::unique_ptr<LockClient> locks,
                                                     const WalWriterOptions& options, Random& random) {
  CHECK(valid_page_size(options.page_size));
  auto state = std::make_unique<State>(std::move(files), std::move(locks), options, random);
  // SHARED first: it keeps a closing connection from taking the files for its own and unlinking
  // them.
  state->shared.emplace(TRY(take_shared(*state->locks)));
  // Then WAL_WRITE: whoever is recovering the wal-index holds it, so from here on its header stays
  // as it is.
  state->write.emplace(TRY(state->lock_shm(kWalWriteLock, 1, LockKind::kExclusive)));
  TRY(state->join_shared_memory());
  state->index = TRY(WalIndexWriter::open(*state->files.shm));
  TRY(state->load_or_recover());
  TRY(state->check_database());
  TRY(state->index->status());
  return std::unique_ptr<WalWriter>(new WalWriter(std::move(state)));
}

// SQLite asks with F_GETLK whether somebody holds DMS; a lock client can only try. Exclusive first:
// granted, we are alone and what the file holds may be from before a power cut. Shared after it was
// refused joins those who hold it shared, and asking for exclusive once more covers a holder that
// died in between.
Status WalWriter::State::join_shared_memory() {
  Result<HeldLock> lock = lock_shm(kDmsByte, 1, LockKind::kExclusive);
  bool alone = lock.ok();
  if (!alone) {
    if (lock.error().code() != ErrorCode::kBusy) return lock.error();
    lock = lock_shm_soon(kDmsByte, 1, LockKind::kShared);
    if (!lock.ok()) return lock.error();
    Status again = lock.value().convert(LockKind::kExclusive);
    if (!again.ok() && again.error().code() != ErrorCode::kBusy) return again;
    alone = again.ok();
  }
  dms.emplace(std::move(lock).value());
  if (!alone) return {};
  TRY(files.shm->truncate(kTruncatedShmBytes));
  return dms->convert(LockKind::kShared);
}

Status WalWriter::State::load_or_recover() {
  uint8_t bytes[kWalHeaderBytes];
  size_t n = TRY(files.wal->read_at(0, bytes));
  wal_header = TRY(WalHeader::parse(ByteView(bytes, n)));
  std::optional<WalIndexHeader> header = index->header();
  return header ? adopt(*header) : recover();
}

Error WalWriter::State::other_page_size(uint32_t found) const {
  return Error(ErrorCode::kInvalid, files.wal->path() + " has pages of " + std::to_string(found) + " bytes, not " +
                                        std::to_string(options.page_size));
}

// Others have the wal-index open and it is valid: it says what is committed, even where the WAL
// goes on with a commit that its writer did not live to publish.
Status WalWriter::State::adopt(const WalIndexHeader& header) {
  published = header;
  if (header.max_frame == 0) return {};
  if (header.page_size != options.page_size) return other_page_size(header.page_size);
  uint8_t frame[kWalFrameHeaderBytes];
  TRY(files.wal->read_exactly(frame_offset(header.max_frame), frame));
  WalSalts salts{load_be32(frame + 8), load_be32(frame + 12)};
  WalChecksum checksum{load_be32(frame + 16), load_be32(frame + 20)};
  uint32_t backfilled = index->checkpoint_info().backfilled;
  if (!wal_header || wal_header->salts != header.salts || salts != header.salts ||
      wal_header->big_endian != header.big_endian_checksum || checksum != header.frame_checksum ||
      backfilled > header.max_frame) {
    return Error(ErrorCode::kCorrupt, files.shm->path() + " and " + files.wal->path() + " disagree at frame " +
                                          std::to_string(header.max_frame));
  }
  TRY(index->map_to(header.max_frame));
  index->clean_above(header.max_frame);
  generation = Generation::kReady;
  return {};
}

// walIndexRecover, but for the read locks: SQLite leaves the mark of a reader that is there as it
// is; we want all readers gone, as nothing then depends on the rebuilt index being the one that
// they began with.
Status WalWriter::State::recover() {
  HeldLock others = TRY(lock_shm_soon(kWalCheckpointLock, kRecoveryLocks, LockKind::kExclusive));
  published = TRY(rebuild_wal_index(*index, *files.wal, wal_header));
  if (published.max_frame == 0) return {};
  if (published.page_size != options.page_size) return other_page_size(published.page_size);
  generation = Generation::kReady;
  return {};
}

// By the newest page 1, as the database file's may be older than the WAL, and torn by a power cut.
Status WalWriter::State::check_database() {
  Bytes page1(options.page_size);
  TRY(read_page(1, page1));
  Result<DatabaseHeader> header = DatabaseHeader::parse(page1);
  if (!header.ok()) return header.error().with_context(files.database->path());
  if (header.value().page_size != options.page_size || !header.value().is_wal()) {
    return Error(ErrorCode::kInvalid,
                 files.database->path() + " is not in WAL mode with page size " + std::to_string(options.page_size));
  }
  size_pages = published.size_pages;
  if (size_pages != 0) return {};
  size_pages = header.value().effective_size(TRY(files.database->info()).size_bytes);
  if (published.max_frame != 0) return {};
  // As make_empty_wal_index() has it: else each read transaction asks for the file's size.
  published.page_size = options.page_size;
  published.size_pages = size_pages;
  index->write_header(published);
  return {};
}

// ---- checkpoints ----
//
// walCheckpoint of wal.c, PASSIVE: what may be moved to the database without waiting for anybody.

Result<CheckpointOutcome> WalWriter::checkpoint(bool sync) {
  State& s = *state_;
  CHECK(s.phase == State::Phase::kIdle);
  // A connection that still reads the removed files would never see anything new. So it gets an error, and the
  // application opens the database again.
  if (TRY(s.has_lost_files())) TRY(poison_wal_index(*s.files.shm, *s.options.runtime));
  TRY(s.reclaim_write_lock());
  HeldLock checkpoint = TRY(s.lock_shm(kWalCheckpointLock, 1, LockKind::kExclusive));
  TRY(s.index->refresh());
  uint32_t max_frame = s.published.max_frame;
  uint32_t backfilled = s.index->checkpoint_info().backfilled;
  if (backfilled < max_frame) {
    uint32_t safe = TRY(last_safe_frame(*s.index, *s.locks, max_frame));
    if (safe < max_frame) TRY(offer_read_mark(*s.index, *s.locks, max_frame));
    if (backfilled < safe) TRY(s.backfill(backfilled, safe, sync));
    backfilled = s.index->checkpoint_info().backfilled;
  }
  if (sync && s.database_unsynced && backfilled == max_frame) {
    TRY(s.files.database->sync());
    s.database_unsynced = false;
  }
  lend();
  return CheckpointOutcome{max_frame, backfilled};
}

Status WalWriter::State::backfill(uint32_t from, uint32_t to, bool sync) {
  // READ0 is held by readers that look at the database alone.
  Result<HeldLock> database_readers = lock_shm(wal_read_lock(0), 1, LockKind::kExclusive);
  if (!database_readers.ok()) {
    return database_readers.error().code() == ErrorCode::kBusy ? Status() : database_readers.error();
  }
  index->set_backfill_attempted(to);
  TRY(index->status());
  // What overwrites the database must be recoverable from the WAL first.
  if (sync) TRY(files.wal->sync());

  uint64_t old_size = TRY(files.database->info()).size_bytes;
  uint64_t new_size = static_cast<uint64_t>(size_pages) * options.page_size;
  if (!sync) database_unsynced = true;
  TRY(copy_frames(*index, *files.wal, *files.database,
                  {.page_size = options.page_size,
                   .max_frame = published.max_frame,
                   .size_pages = size_pages,
                   .from = from,
                   .to = to}));
  bool complete = to == published.max_frame;
  if (complete && TRY(files.database->info()).size_bytes != new_size) {
    TRY(files.database->truncate(new_size));
  }
  if (complete && sync) {
    TRY(files.database->sync());
    database_unsynced = false;
  }
  // Only what every reader can see in the database may count as moved there.
  if (options.on_write && !options.on_write().ok()) return {};
  if (TRY(files.database->info()).size_bytes != old_size && options.on_resize && !options.on_resize().ok()) {
    return {};
  }
  index->set_backfilled(to);
  return index->status();
}

}  // namespace litefs
