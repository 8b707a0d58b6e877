#include "node/unreadable_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <utility>

#include "base/file_choice.h"
#include "db/lifecycle/file_sharing.h"
#include "env/birth_time.h"
#include "sqlite/header.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

constexpr int64_t kNsPerMs = 1'000'000;

// An encrypted database has whole pages, and about half of its bytes have the highest bit set.
bool may_be_encrypted(ByteView first, uint64_t size_bytes) {
  constexpr uint64_t kSmallestPageBytes = 512;
  const auto high_bytes = std::ranges::count_if(first, [](uint8_t byte) { return byte >= 0x80; });
  return size_bytes % kSmallestPageBytes == 0 && high_bytes * 5 >= std::ssize(first);
}

bool has_readable_database(Store& store) {
  return std::ranges::any_of(store.all(), [](const std::shared_ptr<Database>& one) {
    return one->state() == DatabaseState::kReady && one->exists() && one->name() != kArchiveName;
  });
}

}  // namespace

std::vector<UnreadableFiles::Gap> UnreadableFiles::check(const Capture& capture) {
  // A later term excuses nothing more, as a response may wait from one term to the next.
  if (is_first_check_) captured_ns_ = capture.first_term_wall_ms * kNsPerMs;
  std::map<std::string, int64_t> excused, unshown;
  std::vector<Gap> gaps;
  for (const auto& [name, why] : capture.unreadable) {
    if (const Excuse excuse = excuse_file(name, capture)) {
      excused.emplace(name, *excuse);
      continue;
    }
    const std::shared_ptr<Database> database = store_.find(name);
    const DatabaseInfo info = database ? database->info() : DatabaseInfo();
    // The connections of a missing file may write to one that has no name.
    const int64_t written_ms = info.is_missing || name == kArchiveName ? INT64_MAX : last_write_wall_ms(name);
    const auto known = gaps_.find(name);
    const bool looks_old = !is_first_check_ && written_ms < captured_ns_ / kNsPerMs;
    const int64_t unshown_ms = known != gaps_.end() ? known->second : looks_old ? capture.began_wall_ms : 0;
    unshown.emplace(name, unshown_ms);
    const bool is_reported = info.state == DatabaseState::kStopped || capture.reported.contains(name);
    const bool lets_pass = is_reported && !capture.covers_past && has_readable_database(store_);
    gaps.push_back({name, why, lets_pass ? std::max(written_ms, unshown_ms) : INT64_MAX,
                    database ? database->sharing().copied_ns.load() : 0});
  }
  if (capture.covers_past && !gaps.empty()) return gaps;
  excused_ = std::move(excused);
  gaps_ = std::move(unshown);
  captured_ns_ = capture.began_wall_ms * kNsPerMs;
  is_first_check_ = false;
  return gaps;
}

UnreadableFiles::Excuse UnreadableFiles::excuse_file(const std::string& name, const Capture& capture) {
  const std::shared_ptr<Database> archive = name == kArchiveName ? store_.find(name) : nullptr;
  const std::string path = archive ? archive->paths().database() : root_ + name;  // it may lie apart
  const Result<FileInfo> file = files_.info(path);
  if (file.ok() && S_ISLNK(file.value().mode)) return excuse_link(name, file.value(), capture);
  if (capture.covers_past || (!file.ok() && file.error().code() != ErrorCode::kNotFound)) return std::nullopt;
  const std::shared_ptr<Database> database = store_.find(name);
  const bool is_known = is_first_check_ || is_excused(name);
  if (!file.ok()) {
    // Connections go on committing to a file that has vanished under them.
    const bool is_stopped = database && database->state() == DatabaseState::kStopped;
    return !database || (is_stopped && is_known) ? Excuse(0) : std::nullopt;
  }
  const int64_t beside_ns = last_write_beside(path);
  if (beside_ns == 0 && is_malformed(path, file.value().size_bytes)) return 0;
  // The WAL may have commits that the node's last run could not capture any more.
  if (beside_ns != 0 && is_first_check_) return std::nullopt;
  // A file that has come with its directory has an old time, and all of its content is new.
  if (!is_known && (!database || !database->exists())) return std::nullopt;
  return excuse_if_unwritten(name, std::max(file.value().ctime_ns, beside_ns));  // a rename sets only ctime
}

// SQLite keeps the WAL beside the link's target. A connection from before the link has it beside the link.
UnreadableFiles::Excuse UnreadableFiles::excuse_link(const std::string& name, const FileInfo& link,
                                                     const Capture& capture) {
  std::error_code error;
  const std::string target = std::filesystem::canonical(root_ + name, error);
  const Result<FileInfo> file = files_.info(target);
  if (error || !file.ok()) return std::nullopt;
  const int64_t written_ns =
      std::max({file.value().mtime_ns, last_write_beside(target), last_write_beside(root_ + name)});
  // Until the clock has moved on from the link's time, a write through the link leaves the same time.
  const bool would_show = link.mtime_ns + file_time_error_ns(link.mtime_ns) < capture.began_wall_ms * kNsPerMs;
  if (written_ns < link.mtime_ns || (written_ns == link.mtime_ns && would_show)) return written_ns;
  return capture.covers_past ? std::nullopt : excuse_if_unwritten(name, written_ns);
}

UnreadableFiles::Excuse UnreadableFiles::excuse_if_unwritten(const std::string& name, int64_t written_ns) const {
  const auto before = excused_.find(name);
  const bool is_unwritten = before != excused_.end() ? before->second == written_ns
                                                     : written_ns + file_time_error_ns(written_ns) < captured_ns_;
  return is_unwritten && !gaps_.contains(name) ? Excuse(written_ns) : std::nullopt;
}

// At the latest. INT64_MAX: unknown.
int64_t UnreadableFiles::last_write_wall_ms(const std::string& name) {
  std::error_code error;
  int64_t written_ns = 0;
  for (const std::string& path : {root_ + name, std::filesystem::canonical(root_ + name, error).string()}) {
    const Result<FileInfo> file = files_.info(path);
    if (error || !file.ok()) return INT64_MAX;
    written_ns = std::max({written_ns, file.value().ctime_ns, last_write_beside(path)});
  }
  return (written_ns + file_time_error_ns(written_ns)) / kNsPerMs;
}

// Of the WAL and the journal; 0 if both are missing or empty. A reader makes an empty WAL.
int64_t UnreadableFiles::last_write_beside(const std::string& path) {
  int64_t written_ns = 0;
  for (const char* suffix : {"-wal", "-journal"}) {
    const Result<FileInfo> file = files_.info(path + suffix);
    if (file.ok() && file.value().size_bytes != 0) written_ns = std::max(written_ns, file.value().mtime_ns);
  }
  return written_ns;
}

// Whether every SQLite refuses the file: it has no header, or is cut short. An empty file is a database to SQLite.
bool UnreadableFiles::is_malformed(const std::string& path, uint64_t size_bytes) {
  if (!may_open_ || size_bytes == 0) return false;
  const Result<std::unique_ptr<File>> file = files_.open(path, OpenMode::kReadOnly);
  uint8_t first[kDatabaseHeaderBytes];
  const Result<size_t> count = file.ok() ? file.value()->read_at(0, first) : file.error();
  if (!count.ok()) return false;
  const Result<DatabaseHeader> header = DatabaseHeader::parse(ByteView(first, count.value()));
  if (!header.ok()) return !may_be_encrypted(ByteView(first, count.value()), size_bytes);
  const bool has_size = header.value().change_counter == header.value().version_valid_for;
  return has_size && header.value().size_pages != 0 && !check_whole(header.value(), size_bytes).ok();
}

}  // namespace litefs
