// What the super-journal of a transaction over several databases (ATTACH, rollback modes) decides.
//
// SQLite makes it beside the connection's main database, then for each database: 1 its name goes to the end of the
// journal, the journal is synced, the pages are written, the file is synced. 2 The super-journal is unlinked: that
// commits. 3 Each journal is made final, and no error of that is heard any more.
//
// Where it lies here we see 2, and the log decides after a death (group_commit.cc). Where it lies elsewhere we see
// only 1 and 3: what has changed is recorded at 3, which is never refused. After a death between them
//   in 1    the journal is played back. That the super-journal is gone proves nothing: an application whose mount dies
//           takes its transaction back in the databases elsewhere, does not find our journal, and so removes it.
//   after 1 SQLite's own rule holds: without a super-journal the transaction is committed.
// So the end of 1 is noted in a file of ours (DatabasePaths::prepared), which the file's sync waits for. A database
// with synchronous=OFF has no such sync, and is played back unless its record is in the log.
//
// Not one in all databases: where the node dies between the note and the answer to the sync, or in 1 of another
// database here, an application that lives on takes the transaction back elsewhere, and here it is committed. Where the
// main database is here and the node dies in 1 of one elsewhere, it is the reverse. The application had an error then.
#include "db/capture/super_journal.h"

#include <algorithm>

#include "db/files/companion_owners.h"
#include "env/data_layout.h"

namespace litefs {
namespace {
constexpr size_t kPreparedBytesMax = 4096;
// What follows the name in the file. The first is synced, and counts after a power cut, which ends applications, too;
// the second comes at once before the answer.
constexpr char kWritten = '?';
constexpr char kAnswered = '!';
}  // namespace

Result<std::string> SuperJournal::name() {
  const Result<std::unique_ptr<File>> journal = env_.files.open_if_there(paths_.journal(), OpenMode::kReadOnly);
  if (journal.ok()) return journal.value() ? journal_super_name(*journal.value()) : std::string();
  // The database's own start deals with it. It must not stop the transactions of other databases.
  if (is_false_companion(env_.files, paths_.journal())) return std::string();
  return journal.error();
}

// A super-journal's path in DATA/db; empty: it is not there, or is an empty file, which counts as none. It is looked
// for below each directory that leads to this database, as applications may have a path of their own to one of them (a
// bind mount).
Result<std::string> SuperJournal::find(const std::string& super) {
  if (super.empty()) return std::string();
  std::string below = databases_dir(env_.data_dir);
  for (size_t begin = 0;;) {
    for (size_t slash = super.rfind('/'); slash != std::string::npos;
         slash = slash == 0 ? std::string::npos : super.rfind('/', slash - 1)) {
      const std::string path = below + super.substr(slash);
      Result<FileInfo> info = env_.files.info(path);
      if (info.ok()) return info.value().size_bytes != 0 ? path : std::string();
      if (info.error().code() != ErrorCode::kNotFound) return info.error();
    }
    const size_t end = paths_.name().find('/', begin);
    if (end == std::string::npos) return std::string();
    below += "/" + paths_.name().substr(begin, end - begin);
    begin = end + 1;
  }
}

Status SuperJournal::note(const std::string& super) {
  if (super.empty() || super == elsewhere()) return {};
  const bool here = !TRY(find(super)).empty();
  MutexLock lock(elsewhere_mutex_);
  elsewhere_ = here ? "" : super;
  return {};
}

void SuperJournal::forget() {
  MutexLock lock(elsewhere_mutex_);
  elsewhere_.clear();
}

std::string SuperJournal::elsewhere() {
  MutexLock lock(elsewhere_mutex_);
  return elsewhere_;
}

Status SuperJournal::prepare() {
  std::unique_ptr<File> journal = TRY(env_.files.open_if_there(paths_.journal(), OpenMode::kReadOnly));
  if (!journal) return {};
  TRY(state_.usable());
  const uint64_t size_bytes = TRY(files_.open()).size_bytes;
  const uint64_t captured = static_cast<uint64_t>(state_.current().size_pages) * state_.control().page_size;
  const uint64_t grown = size_bytes - std::min(size_bytes, captured);
  TRY(files_.check_room(TRY(journal->info()).size_bytes + grown));
  TRY(files_.file->sync());
  const std::string super = elsewhere();
  const bool is_new = !TRY(env_.files.exists(paths_.prepared()));
  std::unique_ptr<File> prepared = TRY(env_.files.open(paths_.prepared(), OpenMode::kCreate));
  TRY(prepared->truncate(super.size() + 1));
  TRY(prepared->write_at(0, as_bytes(super + kWritten)));
  TRY(prepared->sync());
  if (is_new) TRY(env_.files.sync_directory(paths_.meta()));
  return prepared->write_at(super.size(), as_bytes(std::string(1, kAnswered)));
}

Result<bool> SuperJournal::has_committed() {
  const std::string super = TRY(name());
  if (super.empty() || !TRY(env_.files.exists(paths_.prepared()))) return false;
  const Bytes bytes = TRY(env_.files.read_all(paths_.prepared(), kPreparedBytesMax));
  const std::string prepared(bytes.begin(), bytes.end());
  const bool same_boot = state_.control().boot == state_.boot_hash;
  if (prepared != super + kAnswered && (same_boot || prepared != super + kWritten)) return false;
  const Result<FileInfo> there = env_.files.info(super);
  if (there.ok()) return there.value().size_bytes == 0;
  if (there.error().code() != ErrorCode::kNotFound) {
    env_.log
        .warning("a transaction with databases elsewhere is taken to be committed: its super-journal cannot be seen")
        .kv("database", paths_.name())
        .error(there.error());
  }
  return true;
}

}  // namespace litefs
