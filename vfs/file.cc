#include "vfs/file.h"

#include <algorithm>
#include <atomic>
#include <cstring>

#include "db/capture/journal_capture.h"
#include "env/per_process.h"
#include "preload/commit_audit.h"
#include "preload/writer_mark.h"
#include "sqlite/commit_frame.h"
#include "sqlite/locks.h"
#include "sqlite/wal.h"
#include "vfs/answers.h"
#include "vfs/confirmation.h"

namespace litefs {
namespace {

using State = VfsFile::State;

// A writer on a replica that has missed so many loans of WAL_WRITE in a row gets SQLITE_BUSY.
constexpr int kLoansMax = 8;

constinit std::atomic<int> open_count{0};

// It is made before a process opens a file of its own, as that needs a node, and before it closes one of its parent's.
struct InheritedFiles {
  std::atomic<int> count{open_count.load()};
};

// SQLite unlinks a journal by its name, which does not tell the connection. Just before, on the same thread, it has
// closed it; for a super-journal it has sent SQLITE_FCNTL_SYNC to each database. This is what those have asked for.
constinit thread_local std::optional<Durability> of_closed_journal, of_group;

constinit thread_local bool has_super_journal = false;  // open
constinit thread_local QueuePlace queue_place;
// This thread's last call on a wal-index was for a lock that no wait will get.
constinit thread_local bool waits_in_vain = false;

VfsFile* of(sqlite3_file* file) { return reinterpret_cast<VfsFile*>(file); }
State& state_of(sqlite3_file* file) { return *of(file)->state; }
sqlite3_file* real_of(sqlite3_file* file) { return of(file)->real(); }
const sqlite3_io_methods& methods_of(sqlite3_file* file) { return *real_of(file)->pMethods; }

int refuse_fork(sqlite3_file* file, int code) {
  return refuse(code, state_of(file).name.text(),
                "this process was forked from the one that opened it, and cannot use it");
}

int refuse_error(sqlite3_file* file, const Error& error, int code) {
  return refuse(io_code(error, code), state_of(file).name.text(), error.message());
}

int refuse_writer(sqlite3_file* file, const Error& error) {
  if (error.code() == ErrorCode::kBusy) return SQLITE_BUSY;
  return refuse_error(file, error, error.code() == ErrorCode::kReadOnly ? SQLITE_READONLY : SQLITE_IOERR_LOCK);
}

// Puts the call to the database, then does it where it has not been done. No exception gets out into SQLite.
template <class Ask, class Do>
int ask_then_do(sqlite3_file* file, int error_code, const Ask& ask, const Do& act) {
  if (state_of(file).binding->forked()) return refuse_fork(file, error_code);
  try {
    Result<bool> done = ask(*state_of(file).gate);
    if (!done.ok()) return refuse_error(file, done.error(), error_code);
    return done.value() ? SQLITE_OK : act();
  } catch (const std::exception& error) {
    return refuse(error_code, state_of(file).name.text(), error.what());
  }
}

std::string index_path(const State& state) { return state.binding->root() + "/" + state.name.database + "-shm"; }

void use_index(State& state) {
  if (state.uses_index) return;
  state.binding->files().use_index(index_path(state));
  state.uses_index = true;
}

void leave_index(State& state) {
  if (state.uses_index) state.binding->files().leave_index(index_path(state));
  state.uses_index = false;
}

// Where `f` is a database: while no other connection of this process begins to lock it, or closes.
template <class Act>
int apart_from_others(sqlite3_file* f, const Act& act) {
  State& state = state_of(f);
  if (!state.database) return act();
  MutexLock lock(state.database->locking);
  return act();
}

int close_file(sqlite3_file* f) {
  State& state = state_of(f);
  const bool forked = state.binding->forked();
  auto close = [&] { return methods_of(f).xClose(real_of(f)); };
  // A mutex may have been held when the process was forked.
  const int code = forked ? close() : apart_from_others(f, close);
  f->pMethods = nullptr;
  if (forked) per_process<InheritedFiles>().count.fetch_sub(1);
  open_count.fetch_sub(1);
  // In a forked process nothing but the descriptor is ours; what leads to the node is left as it is.
  if (forked) return code;
  std::unique_ptr<State> owned(&state);
  if (state.name.kind == FileKind::kJournal) of_closed_journal = *state.durability;
  if (state.name.kind == FileKind::kSuperJournal) has_super_journal = false;
  leave_index(state);
  if (state.given_name) state.binding->remove_connection(state.given_name);
  if (state.database) state.binding->files().leave_database(*state.database);
  return code;
}

int read_file(sqlite3_file* f, void* out, int size, sqlite3_int64 at) {
  if (state_of(f).binding->forked()) return refuse_fork(f, SQLITE_IOERR_READ);
  return methods_of(f).xRead(real_of(f), out, size, at);
}

// With a super-journal SQLite drops the errors of a commit's last step, so the commit has to wait before that. The main
// database's VFS opens that file.
std::optional<Durability> durability_before_commit(const State& wal) {
  if (!wal.connection || !wal.connection->mark) return *wal.durability;
  if (has_super_journal) return std::nullopt;
  const char* main = nullptr;
  sqlite3* const* const handle = wal.connection->handle;
  const bool sees_super_journal =
      handle && sqlite3_file_control(*handle, "main", kControlDatabaseName, &main) == SQLITE_OK;
  return sees_super_journal ? std::optional(Durability()) : std::nullopt;
}

// `f` is a -wal, and its writer is about to publish the commit frame at this offset.
int commit_frame(sqlite3_file* f, uint64_t offset_bytes) {
  State& state = state_of(f);
  // SQLite repeats a commit frame only to fill a sector that it then fsyncs, so such a commit does not run ahead.
  const bool is_repeated = state.connection && state.connection->mark;
  if (state.connection) mark_commit(*state.connection);
  CommitCall call{state.name, offset_bytes, durability_before_commit(state)};
  if (state.connection) {
    call.runs_ahead = !is_repeated && call.durability && may_run_ahead(*state.connection);
    state.connection->runs_ahead = call.runs_ahead;
  }
  const Status passed = state.gate->before_commit(call);
  if (passed.ok()) {
    state.gate->commit_frame_written();
    return SQLITE_OK;
  }
  const int spoiled = methods_of(f).xWrite(real_of(f), kSpoiledFrameHeader.data(), kWalFrameHeaderBytes,
                                           static_cast<sqlite3_int64>(offset_bytes));
  return refuse_error(f, passed.error(), spoiled == SQLITE_OK ? SQLITE_IOERR_WRITE : kOutcomeUnknownCode);
}

// `f` is a -wal. A write that goes on beyond a commit frame is continued after the decision on that commit.
int write_wal(sqlite3_file* f, ByteView data, uint64_t offset_bytes) {
  State& state = state_of(f);
  CommitFrameWatch& frames = (state.connection ? *state.connection : state).wal_commits.frames;
  const auto read = [&](uint64_t at, MutableByteView out) {
    methods_of(f).xRead(real_of(f), out.data(), static_cast<int>(out.size()), static_cast<sqlite3_int64>(at));
  };
  while (!data.empty()) {
    const std::optional<CommitFrameWatch::Step> step = frames.take(offset_bytes, data, read);
    if (!step) return refuse(SQLITE_IOERR_WRITE, state.name.text(), "the WAL has no header of a known version");
    int code = methods_of(f).xWrite(real_of(f), data.data(), static_cast<int>(step->size),
                                    static_cast<sqlite3_int64>(offset_bytes));
    if (code == SQLITE_OK && step->commit) code = commit_frame(f, step->commit->place.offset_bytes);
    if (code != SQLITE_OK) {
      frames.note_failure();
      return code;
    }
    if (step->commit) frames.note_passed(*step->commit);
    data = data.subspan(step->size);
    offset_bytes += step->size;
  }
  return SQLITE_OK;
}

int write_file(sqlite3_file* f, const void* data, int size, sqlite3_int64 at) {
  State& state = state_of(f);
  const ByteView bytes(static_cast<const uint8_t*>(data), static_cast<size_t>(size));
  return ask_then_do(
      f, SQLITE_IOERR_WRITE,
      [&](FileGate& gate) -> Result<bool> {
        const bool ends =
            state.name.kind == FileKind::kJournal && JournalCapture::finalizes(static_cast<uint64_t>(at), bytes);
        if (ends) TRY(gate.before_commit({state.name, 0, *state.durability}));
        return gate.before_write(state.name.kind, static_cast<uint64_t>(at), bytes);
      },
      [&] {
        // A guest's commits wait in the hooks below SQLite's own methods.
        if (state.name.kind == FileKind::kWal && !state.binding->is_guest())
          return write_wal(f, bytes, static_cast<uint64_t>(at));
        return methods_of(f).xWrite(real_of(f), data, size, at);
      });
}

int truncate_file(sqlite3_file* f, sqlite3_int64 size) {
  const FileKind kind = state_of(f).name.kind;
  const uint64_t size_bytes = static_cast<uint64_t>(size);
  return ask_then_do(
      f, SQLITE_IOERR_TRUNCATE,
      [&](FileGate& gate) -> Result<bool> {
        if (kind == FileKind::kJournal && size == 0)
          TRY(gate.before_commit({state_of(f).name, 0, *state_of(f).durability}));
        return gate.before_resize(kind, size_bytes);
      },
      [&] {
        const int code = methods_of(f).xTruncate(real_of(f), size);
        if (code == SQLITE_OK) state_of(f).gate->resized(kind, size_bytes);
        return code;
      });
}

// Whether it is a commit that syncs this -wal, and a wal-index will publish it. The node then needs to know only that
// the application syncs at all. To tell it of each sync would make the writer wait for the capture of its last commit.
bool syncs_indexed_commit(const State& wal) {
  return wal.connection && wal.connection->index_told && wal.connection->checkpoints.is_in_transaction();
}

int sync_file(sqlite3_file* f, int flags) {
  State& state = state_of(f);
  if (state.connection) state.connection->runs_ahead = false;
  if (state.sync_told && syncs_indexed_commit(state) && !state.binding->forked()) {
    return methods_of(f).xSync(real_of(f), flags);
  }
  const FileKind kind = state.name.kind;
  return ask_then_do(
      f, SQLITE_IOERR_FSYNC, [&](FileGate& gate) { return gate.before_sync(kind); },
      [&] {
        const int code = methods_of(f).xSync(real_of(f), flags);
        Status synced;
        if (code != SQLITE_OK) synced = Error(ErrorCode::kIo, "SQLite's sync answers " + std::to_string(code));
        state.gate->synced(kind, synced);
        state.sync_told = true;
        return code;
      });
}

int file_size(sqlite3_file* f, sqlite3_int64* size) { return methods_of(f).xFileSize(real_of(f), size); }

int unlock_file(sqlite3_file* f, int level) {
  state_of(f).level = std::min(state_of(f).level, level);
  return methods_of(f).xUnlock(real_of(f), level);
}

// `f` is a database that this connection has for itself since just now. SQLite looks for the journal once more then.
int await_journal_end(sqlite3_file* f) {
  State& state = state_of(f);
  const std::string journal = state.binding->root() + "/" + FileName{state.name.database, FileKind::kJournal}.text();
  Result<bool> there = state.binding->files().exists(journal);
  Status ended = there.ok() ? Status() : there.error();
  if (there.ok() && there.value()) ended = state.gate->before_playback();
  if (ended.ok()) return SQLITE_OK;
  unlock_file(f, SQLITE_LOCK_SHARED);
  return refuse_error(f, ended.error(), SQLITE_IOERR_LOCK);
}

int lock_file(sqlite3_file* f, int level) {
  State& state = state_of(f);
  if (state.binding->forked()) return refuse_fork(f, SQLITE_IOERR_LOCK);
  // SHARED is a reader's, and EXCLUSIVE alone is who plays back a journal or closes last.
  if (level == SQLITE_LOCK_RESERVED) {
    state.mark.reset();
    if (Status may = state.gate->may_write(); !may.ok()) return refuse_writer(f, may.error());
  }
  auto lock = [&] { return methods_of(f).xLock(real_of(f), level); };
  const int code = level == SQLITE_LOCK_SHARED ? apart_from_others(f, lock) : lock();
  // The node keeps a database's former file locked for good (db/files/outgoing_file.h), so waiting is of no use.
  if (code == SQLITE_BUSY && level == SQLITE_LOCK_SHARED && of(f)->has_moved())
    return refuse(SQLITE_CANTOPEN, state.name.text(), "the database was deleted or replaced; open a new connection");
  if (code != SQLITE_OK) return code;
  if (level == SQLITE_LOCK_SHARED) mark_read(state);
  const bool plays_back = level == SQLITE_LOCK_EXCLUSIVE && state.level < SQLITE_LOCK_RESERVED;
  state.level = std::max(state.level, level);
  return plays_back ? await_journal_end(f) : code;
}

int check_reserved(sqlite3_file* f, int* out) {
  if (state_of(f).binding->forked()) return refuse_fork(f, SQLITE_IOERR_CHECKRESERVEDLOCK);
  return methods_of(f).xCheckReservedLock(real_of(f), out);
}

// What of a pragma's words is the journal mode that cannot be captured; null: none.
const char* uncapturable(const char* pragma, const char* value) {
  if (!pragma || !value || sqlite3_stricmp(pragma, "journal_mode") != 0) return nullptr;
  // SQLite takes any beginning of a mode's name. No other mode begins with the same letter.
  const int length = static_cast<int>(std::strlen(value));
  for (const char* mode : {"memory", "off"}) {
    if (length > 0 && sqlite3_strnicmp(value, mode, length) == 0) return mode;
  }
  return nullptr;
}

Status set_durability(State& state, const char* words) {
  if (sqlite3_stricmp(words, "default") == 0) {
    state.durability->reset();
    return {};
  }
  if (state.binding->is_guest())
    return Error(ErrorCode::kUnsupported, "with 'litefs serve' only its configuration sets it");
  const Options& options = state.binding->options();
  Durability wanted = options.durability.wanted_of(state.name.database);
  TRY(wanted.set_words(words));
  if (wanted.level == Durability::Level::kQuorum && !options.lease.elects())
    return Error(ErrorCode::kInvalid, kQuorumNeedsVoters);
  *state.durability = wanted;
  state.is_queued = state.is_queued || wanted.waits();
  return {};
}

// Answers what holds from here on.
int pragma_durability(State& state, char** words) try {
  const Status set = words[2] ? set_durability(state, words[2]) : Status();
  const DurabilityOptions& configured = state.binding->options().durability;
  const std::string& name = state.name.database;
  const Durability now = state.durability->value_or(configured.wanted_of(name));
  words[0] = sqlite3_mprintf("%s", (set.ok() ? now.words() : "litefs_durability: " + set.error().message()).c_str());
  return set.ok() ? SQLITE_OK : SQLITE_ERROR;
} catch (const std::bad_alloc&) {
  return SQLITE_NOMEM;
}

int control_pragma(sqlite3_file* f, char** words) {
  if (sqlite3_stricmp(words[1], "litefs_durability") == 0) return pragma_durability(state_of(f), words);
  const char* mode = uncapturable(words[1], words[2]);
  if (!mode) return methods_of(f).xFileControl(real_of(f), SQLITE_FCNTL_PRAGMA, words);
  words[0] = sqlite3_mprintf(
      "journal_mode=%s is not possible on a database of litefs: without a journal on disk a transaction can neither be "
      "captured for the replicas nor be taken back; use WAL, DELETE, TRUNCATE or PERSIST",
      mode);
  return refuse(SQLITE_ERROR, state_of(f).name.text(), words[0] ? words[0] : "journal_mode");
}

// `f` is a database that is about to commit. `super_journal`: null where it does so alone.
int join_group(sqlite3_file* f, const char* super_journal) try {
  State& state = state_of(f);
  if (!super_journal) {
    mark_commit(state);
    return SQLITE_OK;
  }
  const Durability wanted = state.durability->value_or(state.binding->options().durability.of(state.name.database));
  if (state.binding->file_at(super_journal)) {
    if (*state.durability) of_group = wanted.and_also(of_group.value_or(Durability()));
    return SQLITE_OK;
  }
  const Status may = wanted.waits() ? Error(ErrorCode::kUnsupported, kCannotWaitElsewhere) : state.gate->may_write();
  return may.ok() ? SQLITE_OK : refuse(SQLITE_IOERR_WRITE, state.name.text(), may.error().message());
} catch (const std::bad_alloc&) {
  return SQLITE_NOMEM;
}

int control_file(sqlite3_file* f, int op, void* argument) {
  if (state_of(f).binding->forked()) return SQLITE_IOERR;
  switch (op) {
    case SQLITE_FCNTL_PRAGMA: return control_pragma(f, static_cast<char**>(argument));
    case kControlDatabaseName:
      *static_cast<const char**>(argument) = state_of(f).name.database.c_str();
      return SQLITE_OK;
    case kControlConfirmRead: *static_cast<Status*>(argument) = confirm_read(state_of(f)); return SQLITE_OK;
    case SQLITE_FCNTL_BEGIN_ATOMIC_WRITE:
    case SQLITE_FCNTL_COMMIT_ATOMIC_WRITE:
    case SQLITE_FCNTL_ROLLBACK_ATOMIC_WRITE: return SQLITE_NOTFOUND;
    case SQLITE_FCNTL_VFSNAME: {
      const int code = methods_of(f).xFileControl(real_of(f), op, argument);
      char** name = static_cast<char**>(argument);
      if (code == SQLITE_OK) *name = sqlite3_mprintf("%s/%z", state_of(f).binding->vfs_name().c_str(), *name);
      return code;
    }
    case SQLITE_FCNTL_SYNC:
      if (const int code = join_group(f, static_cast<const char*>(argument)); code != SQLITE_OK) return code;
      return methods_of(f).xFileControl(real_of(f), op, argument);
    case SQLITE_FCNTL_COMMIT_PHASETWO:
      if (has_unconfirmed_commit())
        return refuse(kOutcomeUnknownCode, state_of(f).name.text(), kUncheckedCommitMessage);
      if (const int code = confirm_commit(state_of(f)); code != SQLITE_OK) return code;
      return methods_of(f).xFileControl(real_of(f), op, argument);
    case SQLITE_FCNTL_PDB:
      state_of(f).handle = static_cast<sqlite3**>(argument);
      return methods_of(f).xFileControl(real_of(f), op, argument);
    case SQLITE_FCNTL_CKPT_DONE:
      state_of(f).gate->checkpoint_ended();
      return methods_of(f).xFileControl(real_of(f), op, argument);
    case SQLITE_FCNTL_CKPT_START: state_of(f).gate->checkpoint_begins(); [[fallthrough]];
    default: return methods_of(f).xFileControl(real_of(f), op, argument);
  }
}

int sector_size(sqlite3_file* f) { return methods_of(f).xSectorSize(real_of(f)); }

// A write that the device makes atomic needs no journal, and nothing would show that it is a transaction.
int device_characteristics(sqlite3_file* f) {
  constexpr int kAtomic = SQLITE_IOCAP_ATOMIC | SQLITE_IOCAP_ATOMIC512 | SQLITE_IOCAP_ATOMIC1K | SQLITE_IOCAP_ATOMIC2K |
                          SQLITE_IOCAP_ATOMIC4K | SQLITE_IOCAP_ATOMIC8K | SQLITE_IOCAP_ATOMIC16K |
                          SQLITE_IOCAP_ATOMIC32K | SQLITE_IOCAP_ATOMIC64K | SQLITE_IOCAP_BATCH_ATOMIC;
  return methods_of(f).xDeviceCharacteristics(real_of(f)) & ~kAtomic;
}

// ---- the wal-index ----

int map_index(sqlite3_file* f, int region, int size, int extend, void volatile** out) {
  State& state = state_of(f);
  if (state.binding->forked()) return refuse_fork(f, SQLITE_IOERR_SHMMAP);
  use_index(state);
  const int code = methods_of(f).xShmMap(real_of(f), region, size, extend, out);
  // Only after -shm is open: the file may be replaced until then, and this is then the next one's index.
  if (code == SQLITE_OK && region == 0 && !state.index_told && of(f)->has_successor()) {
    methods_of(f).xShmUnmap(real_of(f), 0);
    *out = nullptr;
    return refuse(SQLITE_CANTOPEN, state.name.text(), "the connection's database was replaced");
  }
  if (code == SQLITE_OK && region == 0) {
    state.checkpoints.set_index(state.index = *out);
    state.is_queued = state.is_queued || state.binding->options().durability.of(state.name.database).waits() ||
                      state.binding->access().confirms_commits(state.name.database) ||
                      (state.index && WriterQueue(state.index).is_in_use());
  }
  if (code != SQLITE_OK || state.index_told) return code;
  Status told = state.gate->index_mapped();
  if (!told.ok()) return refuse_error(f, told.error(), SQLITE_IOERR_SHMMAP);
  state.index_told = true;
  return code;
}

// Whether it is a writer that asks, by walTryBeginRead and sqlite3WalBeginWriteTransaction: who begins to write has a
// read lock. Who has none checkpoints, or wants to recover the index, and comes through without it.
bool begins_write(const State& state, int at, int flags) {
  return at == 0 && (flags & SQLITE_SHM_LOCK) && (flags & SQLITE_SHM_EXCLUSIVE) && state.read_locks != 0;
}

// Whether a checkpoint that is not PASSIVE asks for WAL_WRITE on a replica. The node keeps that lock, or has lent it
// for a transaction. With a lent lock the checkpoint would wait for the node's read locks, and the turn would wait for
// the checkpoint. A guest's hooks borrow the lock for the checkpoint itself.
bool checkpoints_replica(const State& state, int at, int flags) {
  return at == 0 && (flags & SQLITE_SHM_LOCK) && state.checkpoints.is_in_checkpoint() && !state.binding->is_guest() &&
         state.binding->access().role() == NodeRole::kReplica;
}

// For a writer that has found WAL_WRITE taken although its node has let it write. A replica's node lends that lock only
// for a moment (node/forward/fairness.h), and takes it back from a thread that the kernel has not run meanwhile.
bool has_missed_loan(const State& state, int at, int flags) {
  return begins_write(state, at, flags) && !state.binding->is_guest() &&
         state.binding->access().role() == NodeRole::kReplica;
}

FramePlace::IndexHeaders index_headers(const State& state) {
  FramePlace::IndexHeaders headers;
  std::memcpy(headers.data(), const_cast<const void*>(state.index), headers.size());
  return headers;
}

// A transaction has got WAL_WRITE.
void begin_audit(State& state) {
  State::WalCommits& commits = state.wal_commits;
  if (!commits.has_wal || !state.index || state.binding->is_guest()) return;
  const std::optional<FramePlace> published = FramePlace::published_in(index_headers(state));
  if (!published || !commits.published || published->salts != commits.published->salts) commits.frames.reread_format();
  commits.frames.begin_transaction();
  commits.published = published;
  commits.is_in_transaction = true;
}

// Before WAL_WRITE is given back: verifies that a commit which SQLite has published is the one that has passed. If it
// is not, the mark makes the commit wait at SQLITE_FCNTL_COMMIT_PHASETWO.
void end_audit(State& state) {
  State::WalCommits& commits = state.wal_commits;
  if (!std::exchange(commits.is_in_transaction, false) || !state.index) return;
  const std::optional<FramePlace> commit = FramePlace::published_since(commits.published, index_headers(state));
  if (!commit || *commit == commits.frames.passed().place) return;
  commits.has_unchecked = true;
  state.runs_ahead = false;
  NodeAccess& access = state.binding->access();
  access.log().error(kUncheckedCommitMessage).kv("database", state.name.database);
  // That wait knows only the configured durability.
  if (*state.durability && (*state.durability)->waits()) {
    state.mark = Error(ErrorCode::kUnsupported, kUncheckedCommitMessage);
  } else {
    state.mark = access.mark_commit(state.name.database);
  }
}

void note_locks(State& state, int at, int n, int flags) {
  const bool locks = flags & SQLITE_SHM_LOCK;
  if (flags & SQLITE_SHM_SHARED) {
    constexpr uint32_t kReadLocks = ((1u << kWalReaders) - 1) << (wal_read_lock(0) - kShmLockBase);
    const uint32_t mask = (((1u << n) - 1) << at) & kReadLocks;
    state.read_locks = locks ? state.read_locks | mask : state.read_locks & ~mask;
    if (locks) mark_read(state);
    if (state.read_locks == 0) state.restart.run_if_due(state.index, *state.binding, state.name.database);
  } else if (at == 0) {
    if (state.is_queued && state.index && state.read_locks != 0)
      locks ? state.restart.write_locked() : state.restart.write_unlocked(state.index);
    const bool is_writer = state.index && state.read_locks != 0;
    locks ? state.gate->write_locked(is_writer && is_all_backfilled(state.index)) : state.gate->write_unlocked();
  }
}

int lock_index(sqlite3_file* f, int at, int n, int flags) {
  State& state = state_of(f);
  if (state.binding->forked()) return refuse_fork(f, SQLITE_IOERR_SHMLOCK);
  // Once its busy handler gives up, SQLite goes on as PASSIVE does, and reports busy.
  waits_in_vain = checkpoints_replica(state, at, flags);
  if (waits_in_vain) return SQLITE_BUSY;
  if (begins_write(state, at, flags)) {
    state.mark.reset();
    if (state.wal_commits.has_unchecked || has_unchecked_commit())
      return refuse(SQLITE_IOERR_LOCK, state.name.text(), kUncheckedCommitMessage);
    if (Status may = state.gate->may_write(); !may.ok()) return refuse_writer(f, may.error());
  }
  if (QueuedConnection::gives_write_lock_back(at, flags)) end_audit(state);
  const auto lock = [&] { return methods_of(f).xShmLock(real_of(f), at, n, flags); };
  const bool is_queued = state.is_queued && state.index;
  if (is_queued && QueuedConnection::gives_write_lock_back(at, flags))
    WriterMark(state.index).give_back(state.read_locks != 0);
  const auto unlock = [&] { methods_of(f).xShmLock(real_of(f), at, n, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE); };
  const auto is_settled = [&] { return !state.gate->has_unsettled_commit(); };
  const auto marked_lock = [&] {
    return begins_write(state, at, flags) ? WriterMark(state.index).take(lock, unlock, is_settled) : lock();
  };
  const auto lock_in_order = [&] {
    return is_queued ? state.queued.call(queue_place, WriterQueue(state.index), at, flags, marked_lock) : lock();
  };
  int code = lock_in_order();
  // SQLite does not call the busy handler in a transaction that has read, so the writer asks again by itself.
  for (int loans = 1; code == SQLITE_BUSY && loans < kLoansMax && has_missed_loan(state, at, flags); ++loans) {
    if (Status may = state.gate->may_write(); !may.ok()) return refuse_writer(f, may.error());
    code = lock_in_order();
  }
  if (code != SQLITE_OK) return code;
  if (begins_write(state, at, flags)) begin_audit(state);
  note_locks(state, at, n, flags);
  if (!(flags & SQLITE_SHM_EXCLUSIVE)) return code;
  const uint64_t byte = kShmLockBase + static_cast<uint64_t>(at);
  if (flags & SQLITE_SHM_UNLOCK) {
    state.checkpoints.unlocked(byte);
  } else if (!state.checkpoints.locked(byte)) {
    unlock();
    return SQLITE_BUSY;
  }
  return code;
}

void index_barrier(sqlite3_file* f) { methods_of(f).xShmBarrier(real_of(f)); }

int unmap_index(sqlite3_file* f, int remove) {
  State& state = state_of(f);
  state.checkpoints = CheckpointGuard();
  state.index = nullptr;
  state.queued = QueuedConnection();
  state.restart = WalRestart();
  if (state.binding->forked()) return methods_of(f).xShmUnmap(real_of(f), 0);
  if (remove) {
    Status drained = state.gate->before_index_unlink();
    // Then it stays, and so does the WAL, by the same drain.
    if (!drained.ok()) {
      refuse_error(f, drained.error(), SQLITE_IOERR);
      remove = 0;
    }
  }
  const int code = methods_of(f).xShmUnmap(real_of(f), remove);
  if (state.index_told) {
    Status told = state.gate->index_unmapped();
    if (!told.ok()) refuse_error(f, told.error(), SQLITE_IOERR);  // the next opening of -wal asks again
  }
  state.index_told = false;
  state.read_locks = 0;
  leave_index(state);
  return code;
}

int fetch_page(sqlite3_file* f, sqlite3_int64 at, int size, void** out) {
  if (state_of(f).binding->forked()) return refuse_fork(f, SQLITE_IOERR_MMAP);
  return methods_of(f).xFetch(real_of(f), at, size, out);
}

int unfetch_page(sqlite3_file* f, sqlite3_int64 at, void* page) { return methods_of(f).xUnfetch(real_of(f), at, page); }

const sqlite3_io_methods kMethods = {3,
                                     close_file,
                                     read_file,
                                     write_file,
                                     truncate_file,
                                     sync_file,
                                     file_size,
                                     lock_file,
                                     unlock_file,
                                     check_reserved,
                                     control_file,
                                     sector_size,
                                     device_characteristics,
                                     map_index,
                                     lock_index,
                                     index_barrier,
                                     unmap_index,
                                     fetch_page,
                                     unfetch_page};

}  // namespace

bool VfsFile::has_moved() {
  int moved = 0;
  real()->pMethods->xFileControl(real(), SQLITE_FCNTL_HAS_MOVED, &moved);
  return moved != 0;
}

bool VfsFile::has_successor() {
  if (!has_moved()) return false;
  const Result<bool> there = state->binding->files().exists(state->given_name);
  return !there.ok() || there.value();
}

bool wait_in_queue(int microseconds) { return waits_in_vain || queue_place.sleep(microseconds); }

bool has_inherited_files() { return per_process<InheritedFiles>().count > 0; }

Status before_journal_commit(FileGate& gate, const FileName& journal) {
  std::optional<Durability>& asked = journal.kind == FileKind::kSuperJournal ? of_group : of_closed_journal;
  return gate.before_commit({.file = journal, .durability = std::exchange(asked, std::nullopt)});
}

void begin_shim(VfsFile* file, std::unique_ptr<VfsFile::State> state) {
  open_count.fetch_add(1);
  if (state->name.kind == FileKind::kSuperJournal) has_super_journal = true;
  if (State* const database = state->connection) {
    database->wal_commits.frames = {};
    database->wal_commits.has_wal = true;
  }
  file->state = state.release();
  file->base.pMethods = &kMethods;
}

}  // namespace litefs
