#include "db/lifecycle/missing_file.h"

#include <sys/stat.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "db/capture/lineage.h"
#include "db/lifecycle/accepted_file.h"
#include "env/birth_time.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

constexpr size_t kChecksumDigits = 16;

// Whether the database has pages that are neither in its file nor in its WAL. WalSwitch checks a pinned file.
Result<bool> is_truncated(const ControlState& control, const OnDisk& disk) REQUIRES(capture_mutex) {
  if (disk.files->pin) return false;
  const uint64_t size_bytes = TRY(disk.files->file->info()).size_bytes;
  if (size_bytes >= uint64_t{disk.size_pages} * disk.page_size) return false;
  if (disk.end.frame == 0) return true;
  // A free page by which the database has grown need not be in the WAL.
  const uint64_t had_pages = std::min<uint64_t>(disk.size_pages, control.clean_size_bytes / disk.page_size);
  for (Pgno pgno = static_cast<Pgno>(had_pages); pgno > size_bytes / disk.page_size; --pgno) {
    if (pgno != lock_page(disk.page_size) && disk.frames.get(pgno) == 0) return true;
  }
  return false;
}

const char* fate_of_file(FileSystem& files, const std::string& path) {
  const char* other = " is another file than the node has left";
  const Result<std::unique_ptr<File>> file = files.open(path, OpenMode::kReadOnly);
  if (!file.ok()) return other;
  const Result<DatabaseHeader> header = read_database_header(*file.value());
  const Result<FileInfo> info = file.value()->info();
  return header.ok() && info.ok() && !check_whole(header.value(), info.value().size_bytes).ok() ? " is not whole"
                                                                                                : other;
}

}  // namespace

bool MissingFile::is_gone() const {
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok()) return there.error().code() == ErrorCode::kNotFound;
  return S_ISDIR(there.value().mode) || there.value().size_bytes == 0;
}

// A deletion has its primary's epoch.
bool MissingFile::is_awaited() {
  const Position position = state_.received();
  return position.epoch.value == 0 && position.txid.value != 0 && position.checksum == Checksum();
}

// Without the time, the file's content decides.
void MissingFile::begin_start() {
  const Result<FileInfo> meta = env_.files.info(paths_.meta());
  meta_mtime_ns_ = meta.ok() ? meta.value().mtime_ns : 0;
}

Result<bool> MissingFile::is_accepted() {
  const ControlState& control = state_.control();
  if (control.applied_last || !(control.file_suspect || control.sums_in_doubt)) return false;
  if (!files_.file) TRY(files_.open());
  return is_accepted_file(env_.files, paths_, *files_.file, state_.received());
}

Result<bool> MissingFile::is_stand_in(const OnDisk& disk, bool was_watched) {
  const bool was_missing = TRY(env_.files.exists(paths_.missing()));
  const bool is_expected = state_.current().size_pages != 0 || (was_missing && is_awaited());
  if (is_expected && !TRY(is_accepted())) {
    if (TRY(is_truncated(state_.control(), disk))) return true;
    // Behind a mount only the owner puts a file in place, but an earlier start may have refused this very one.
    const bool was_refused =
        was_missing && TRY(files_.file->info()).ctime_ns <= TRY(env_.files.info(paths_.missing())).mtime_ns;
    const bool was_vacant = was_refused || (env_.shares_directory.now && (was_missing || files_.place.is_lost()));
    const bool may_be_other = was_vacant || (!was_watched && TRY(was_made_anew(disk)));
    if (may_be_other && !TRY(has_known_content(disk))) return true;
  }
  files_.place.note_found();
  // Without the new time, a later start would judge this file by its content again.
  if (env_.shares_directory.now && birth_time_ns(*files_.file) > meta_mtime_ns_)
    static_cast<void>(touch_directory(env_.files, paths_.meta()).ok());
  return false;
}

// Inode numbers do not tell: a new file often gets that of the one that was just removed.
Result<bool> MissingFile::was_made_anew(const OnDisk& disk) {
  const ControlState& control = state_.control();
  const bool has_shrunk =
      uint64_t{disk.size_pages} * disk.page_size < uint64_t{control.current.size_pages} * control.page_size;
  if (has_shrunk && TRY(find_lineage(state_, disk)) == Lineage::kUnrelated) return true;
  if (!env_.shares_directory.now && !env_.shares_directory.until_this_start) return false;
  // A file that the node has made itself was moved out of its own directory.
  int64_t known_ns = std::max(control.clean_mtime_ns, meta_mtime_ns_);
  const std::optional<LogEntryInfo> last = state_.log().last();
  if (last && !control.applied_last) known_ns = std::max(known_ns, (last->wall_ms + 1) * 1'000'000);
  if (birth_time_ns(*files_.file) <= known_ns) return false;
  // In a copy of the data directory all files are new.
  return birth_time_ns(*TRY(env_.files.open(paths_.control(), OpenMode::kReadOnly))) <= known_ns;
}

// Whether the files hold one of the database's states.
Result<bool> MissingFile::has_known_content(const OnDisk& disk) {
  const ControlPoint& current = state_.current();
  // SQLite removes the WAL that it finds beside an empty file.
  if (disk.end.frame != 0 && disk.end.salts == current.anchor.salts) return true;
  const uint64_t pages_max = TRY(files_.file->info()).size_bytes / disk.page_size + disk.end.frame + 1;
  const auto go_on = [](Pgno, ByteView, Checksum) { return Status(); };
  const auto size_pages = static_cast<Pgno>(std::min<uint64_t>(disk.size_pages, pages_max));
  stand_in_checksum_ = TRY(hash_pages(disk.page_size, size_pages, std::bind_front(&OnDisk::read, &disk), go_on));
  return has_had(stand_in_checksum_);
}

Result<bool> MissingFile::has_had(Checksum checksum) {
  if (checksum == state_.current().position.checksum) return true;
  const Result<Bytes> noted = env_.files.read_all(paths_.missing(), kChecksumDigits);
  if (noted.ok() && std::string(noted.value().begin(), noted.value().end()) == hex16(checksum.value)) return true;
  const std::optional<Position> oldest = TRY(state_.log().oldest_before());
  if (!oldest) return false;
  const std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(*oldest));
  bool is_in_log = oldest->checksum == checksum;
  while (!is_in_log && TRY(cursor->next())) is_in_log = cursor->info().position.checksum == checksum;
  // A new file with the application's schema may be one of the database's first states. So the start must go by the
  // content, and apply the rest of the log.
  if (is_in_log) state_.doubt_sums();
  return is_in_log;
}

Error MissingFile::error() const {
  const char* what = !is_gone()                                ? fate_of_file(env_.files, paths_.database())
                     : env_.files.info(paths_.database()).ok() ? " is empty"
                                                               : " is gone";
  return {ErrorCode::kNotFound, paths_.database() + what + ", but the database was not deleted"};
}

void MissingFile::note() {
  if (state_.current().size_pages == 0) return;
  const std::string checksum = hex16(state_.current().position.checksum.value);
  const Status noted = env_.files.write_atomically(paths_.missing(), as_bytes(checksum));
  if (!noted.ok()) env_.log.warning("cannot note a missing file").kv("database", paths_.name()).error(noted.error());
}

Error MissingFile::stop() {
  note();
  static_cast<void>(state_.log().sync().ok());  // the node's stop passes over this database
  files_.close();
  state_.life.on(Life::kClose);
  if (env_.holds_files) env_.holds_files(paths_.name(), true);
  state_.status.set_missing();
  const std::string& name = paths_.name();
  const bool needs_restart =
      env_.sharing.keeps_directory && (files_.place.is_lost() || !env_.files.info(paths_.root()).ok());
  std::string advice =
      ". Start the node again after you have put the file back, or while a replica has all its transactions (one that "
      "is behind is not used)";
  advice += needs_restart ? ". The mount has lost its directory, so only after a restart can you run" : "; or run";
  advice += " 'litefs restore -into-cluster -force " + name + "', 'litefs kept restore ID' (if 'litefs kept list' " +
            "shows it), 'litefs import FILE " + name + "' or 'litefs delete " + name + "'";
  return state_.stop_with({ErrorCode::kNotFound, error().message() + advice});
}

}  // namespace litefs
