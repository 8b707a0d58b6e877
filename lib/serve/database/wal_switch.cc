#include "serve/database/wal_switch.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>

#include "db/files/open_files.h"
#include "preload/protocol.h"
#include "serve/database/other_engines.h"
#include "sqlite/journal.h"
#include "sqlite/page_checksums.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

constexpr int kSwitchTries = 100;
constexpr int kHeldTries = 5000;  // for the transaction that is open when the others are held
// A connection that never lets go must not hold up the others again and again.
constexpr int64_t kHoldAgainAfterNs = 10'000'000'000;
constexpr std::chrono::microseconds kSwitchPause{100};

Error locked_by_connection() {
  return {ErrorCode::kBusy, "a connection keeps it locked, in a transaction or by locking_mode=EXCLUSIVE"};
}

}  // namespace

Status WalSwitch::run() {
  TRY(check_settled());
  file_ = TRY(env_.files.open(paths_.database(), OpenMode::kReadWrite));
  TRY(check_lock_directory());
  TRY(hold_transactions());
  TRY(file_->try_lock(kBriefLockByte, 1, LockKind::kShared));
  for (int tries = 1; !file_->try_lock(kPendingByte, 1, LockKind::kShared).ok() ||
                      !file_->try_lock(kSharedFirst, kSharedSize, LockKind::kShared).ok();
       ++tries) {
    if (tries == kSwitchTries) return locked_by_connection();
    TRY(file_->try_lock(kPendingByte, 1, LockKind::kNone));
    env_.runtime->sleep_for(kSwitchPause);
  }
  TRY(file_->try_lock(kPendingByte, 1, LockKind::kNone));
  TRY(check_no_page_checksums(*file_));
  if (TRY(journal_is_hot(env_.files, paths_.journal()))) {
    TRY(lock_out_all());
    TRY(roll_back_journal());
  }
  bool has_switched = false;
  if (!TRY(read_header()).is_wal()) {
    if (!settings_.may_switch) {
      return Error(ErrorCode::kUnsupported,
                   "it is not in WAL mode: run PRAGMA journal_mode=WAL, or set serve.switch-to-wal");
    }
    TRY(lock_out_all());
    if (settings_.was_lent && TRY(file_->is_locked(kJournalChoiceByte, 1))) return locked_by_connection();
    TRY(roll_back_journal());
    const DatabaseHeader header = TRY(read_header());
    has_switched = !header.is_wal();
    if (has_switched) TRY(write_wal_mode(*file_, header));
  }
  TRY(file_->try_lock(kSharedFirst, kSharedSize, LockKind::kShared));
  TRY(file_->try_lock(kPendingByte, 2, LockKind::kNone));
  if (has_switched) TRY(finish_switch());
  return file_->try_lock(kBriefLockByte, 1, LockKind::kNone);
}

Status WalSwitch::check_same_file(const FileInfo& opened) {
  if (TRY(file_->info()).is_same_file(opened)) return {};
  return Error(ErrorCode::kBusy, "its file has just been replaced");
}

Status WalSwitch::check_settled() {
  const FileInfo file = TRY(env_.files.info(paths_.database()));
  if (!S_ISREG(file.mode) || file.size_bytes == 0) return Error(ErrorCode::kNotFound, paths_.database() + " is empty");
  if (!settings_.is_patient) return {};
  // The time of the last change of any kind: a file that was moved here may still get its last commits.
  int64_t changed_ns = file.ctime_ns;
  if (const Result<FileInfo> wal = env_.files.info(paths_.wal()); wal.ok()) {
    changed_ns = std::max(changed_ns, wal.value().mtime_ns);
  }
  const int64_t age_ms = env_.clock.wall_ms() - changed_ns / 1'000'000;
  if (age_ms < 0 || age_ms >= kSettledAfterMs) return {};
  return Error(ErrorCode::kBusy, "it is being written");
}

// This comes before a journal is rolled back: such a program's open transaction has none of the locks that would show
// it.
Status WalSwitch::check_lock_directory() {
  const Result<DatabaseHeader> header = read_database_header(*file_);
  if (header.ok() && header.value().is_wal()) return {};
  return OtherEngines(env_.files, env_.data_dir, paths_.name()).check_may_switch();
}

// Without the library and a busy timeout, a program fails at any lock of the node, and can leave half a schema.
Status WalSwitch::hold_transactions() {
  if (!plain_.hold_transactions || !settings_.may_switch) return {};
  const Result<DatabaseHeader> header = read_database_header(*file_);
  if (!header.ok() || header.value().is_wal()) return {};
  if (!TRY(wait_unlocked(kSwitchTries)) && env_.clock.monotonic_ns() < plain_.holds_again_ns)
    return locked_by_connection();
  held_ = plain_.hold_transactions();
  if (!held_ || TRY(wait_unlocked(kHeldTries))) return {};
  plain_.holds_again_ns = env_.clock.monotonic_ns() + kHoldAgainAfterNs;
  return TRY(file_->is_locked(kReservedByte, 1)) ? locked_by_connection() : Status();
}

// It takes no lock itself.
Result<bool> WalSwitch::wait_unlocked(int tries_max) {
  for (int tries = 1; TRY(file_->is_locked(kPendingByte, kAllLockBytes)); ++tries) {
    if (tries == tries_max) return false;
    env_.runtime->sleep_for(kSwitchPause);
  }
  return true;
}

// Of a file that is whole. Beside a WAL the file alone need not be.
Result<DatabaseHeader> WalSwitch::read_header() {
  uint8_t first[kDatabaseHeaderBytes];
  const size_t n = TRY(file_->read_at(0, first));
  if (n == 0) return Error(ErrorCode::kNotFound, paths_.database() + " is empty");
  Result<DatabaseHeader> parsed = DatabaseHeader::parse(ByteView(first, n));
  if (!parsed.ok()) return parsed.error().with_context(paths_.database());
  const DatabaseHeader& header = parsed.value();
  const Result<FileInfo> wal = env_.files.info(paths_.wal());
  const bool says_size = header.size_pages != 0 && header.change_counter == header.version_valid_for;
  if (!says_size || (wal.ok() && wal.value().size_bytes > kWalHeaderBytes)) return parsed;
  const Status whole = check_whole(header, TRY(file_->info()).size_bytes);
  if (!whole.ok()) return Error(ErrorCode::kBusy, "its file is not whole: " + whole.error().message());
  return parsed;
}

// All locks at once, or none: with RESERVED alone, a connection that goes from reading to writing would fail without
// waiting. Later PENDING keeps new readers out, while those that are there finish.
Status WalSwitch::lock_out_all() {
  TRY(file_->try_lock(kPendingByte, kAllLockBytes, LockKind::kNone));  // a writer may be waiting for it
  for (int tries = 1; tries <= kSwitchTries; ++tries) {
    if (file_->try_lock(kPendingByte, kAllLockBytes, LockKind::kExclusive).ok()) return {};
    const bool has_writer = TRY(file_->is_locked(kReservedByte, 1));
    const LockKind pending = tries > kSwitchTries / 2 && !has_writer ? LockKind::kExclusive : LockKind::kNone;
    static_cast<void>(file_->try_lock(kPendingByte, 1, pending).ok());
    env_.runtime->sleep_for(kSwitchPause);
  }
  return locked_by_connection();
}

// As SQLite does: a transaction over several databases is committed if its super-journal is gone.
Status WalSwitch::roll_back_journal() {
  if (TRY(journal_is_hot(env_.files, paths_.journal()))) {
    const std::string super = TRY(super_.name());
    const bool is_committed = !super.empty() && !TRY(env_.files.exists(super));
    const std::unique_ptr<File> journal = TRY(env_.files.open(paths_.journal(), OpenMode::kReadOnly));
    if (!is_committed && TRY(play_back_journal(*journal, *file_))) {
      env_.log.info("interrupted transaction rolled back").kv("database", paths_.name());
    }
  }
  return env_.files.remove_if_there(paths_.journal());
}

// Connections are let in before the sync, as one without a busy timeout would fail for as long as that takes. Their
// commits outlast a power cut that undoes the header: SQLite reads a WAL that exists, whatever the header says.
Status WalSwitch::finish_switch() {
  TRY(file_->sync());
  env_.log.info("database switched to WAL mode")
      .kv("database", paths_.name())
      .kv("note",
          "a program that sets another journal_mode gets 'database is locked' if it is static, or litefs has not "
          "started it. In files.dir, delete the database and name it in serve.exclude to have it as a file");
  return {};
}

// Connections find the new mode by the change counter, as after another connection's PRAGMA.
Status write_wal_mode(File& file, const DatabaseHeader& header) {
  TRY(check_no_page_checksums(file));
  Bytes page(header.page_size);
  TRY(file.read_exactly(0, page));
  mask_local_bytes(page);
  set_local_bytes(page, true, header.change_counter + 1, header.effective_size(TRY(file.info()).size_bytes));
  return file.write_at(0, ByteView(page).first(kDatabaseHeaderBytes));
}

}  // namespace litefs
