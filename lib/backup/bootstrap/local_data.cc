#include "backup/bootstrap/local_data.h"

#include <sys/stat.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "db/files/companion_owners.h"
#include "db/files/new_database.h"
#include "db/state/control.h"
#include "db/state/page_hashes.h"
#include "env/data_layout.h"
#include "env/meta_directories.h"
#include "node/cluster/identity.h"
#include "sqlite/header.h"
#include "sqlite/journal.h"
#include "sqlite/wal.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

Result<DatabaseHeader> header_of(File& file) {
  uint8_t first[kDatabaseHeaderBytes];
  return DatabaseHeader::parse(ByteView(first, TRY(file.read_at(0, first))));
}

// `directory` is relative to DATA/db, and empty or with a slash at its end. What cannot be read, as a volume's
// lost+found, is no database for the node either, and Staging::check_place() keeps it.
Status add_sqlite_files(FileSystem& files, const Options& options, const std::string& directory,
                        std::vector<std::string>& names) {
  const std::string root =
      (options.program.serve.dir.empty() ? options.data_dir + "/db" : options.program.serve.dir + "/.") + "/";
  const FileChoice& choice = options.program.serve.choice;
  Result<std::vector<std::string>> entries = entries_of(files, root + directory);
  if (!entries.ok()) {
    return !directory.empty() && entries.error().code() == ErrorCode::kReadOnly ? Status() : entries.error();
  }
  const bool is_archive_apart = directory.empty() && has_archive_apart(options.data_dir);
  if (is_archive_apart && std::ranges::count(entries.value(), kArchiveName) == 0)
    entries.value().emplace_back(kArchiveName);
  const auto exists = [&](const std::string& name) { return may_be_sqlites_companion(files, root + name); };
  for (const std::string& entry : entries.value()) {
    const std::string name = directory + entry;
    const bool may_enter = choice.may_contain(name), is_chosen = choice.adopts(name, exists);
    if (!check_database_name(name).ok() || !(may_enter || is_chosen)) continue;
    const std::string path =
        name == kArchiveName && is_archive_apart ? database_path(options.data_dir, name) : root + name;
    const Result<FileInfo> info = files.info(path);
    if (info.ok() && S_ISDIR(info.value().mode) && may_enter) TRY(add_sqlite_files(files, options, name + "/", names));
    if (is_chosen && can_be_database(files, choice, path, name)) names.push_back(name);
  }
  return {};
}

struct CommittedFrames {
  std::unique_ptr<File> wal;
  std::map<Pgno, uint64_t> offsets;  // of each page's newest image
  WalAnchor end;
  Pgno size_pages = 0;  // 0: there is no commit
};

Result<CommittedFrames> read_committed_frames(FileSystem& files, const std::string& path) {
  CommittedFrames committed;
  committed.wal = TRY(files.open_if_there(path, OpenMode::kReadOnly));
  if (!committed.wal) return committed;
  uint8_t first[kWalHeaderBytes];
  const size_t first_bytes = TRY(committed.wal->read_at(0, first));
  const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(first, first_bytes)));
  if (!header) return committed;
  std::map<Pgno, uint64_t> pending;
  const auto take = [&](uint32_t frame, const WalFrame& meaning, ByteView /*page*/) {
    pending[meaning.pgno] = header->frame_offset(frame) + kWalFrameHeaderBytes;
    if (meaning.commit_size == 0) return true;
    for (const auto& [pgno, offset] : pending) committed.offsets[pgno] = offset;
    pending.clear();
    return true;
  };
  const WalScanResult scan = TRY(scan_wal(*committed.wal, *header, {header->salts, 0, header->checksum}, take));
  committed.end = scan.end;
  committed.size_pages = scan.size_pages;
  return committed;
}

// A file's pages, with its WAL's commits over them.
struct CommittedPages {
  std::unique_ptr<File> file;
  DatabaseHeader header;
  CommittedFrames frames;
  Pgno size_pages = 0;

  Status read(Pgno pgno, MutableByteView page) const {
    const auto frame = frames.offsets.find(pgno);
    if (frame != frames.offsets.end()) return frames.wal->read_exactly(frame->second, page);
    return file->read_exactly(uint64_t{pgno - 1} * page.size(), page);
  }
};

Status check_no_hot_journal(FileSystem& files, const std::string& path) {
  if (TRY(journal_is_hot(files, path + "-journal"))) return Error(ErrorCode::kInvalid, path + " has a hot journal");
  return {};
}

Result<CommittedPages> open_committed_pages(FileSystem& files, const std::string& path, bool with_wal) {
  TRY(check_no_hot_journal(files, path));
  CommittedPages pages;
  pages.file = TRY(files.open(path, OpenMode::kReadOnly));
  pages.header = TRY(header_of(*pages.file));
  if (with_wal) pages.frames = TRY(read_committed_frames(files, path + "-wal"));
  const uint64_t size_bytes = TRY(pages.file->info()).size_bytes;
  pages.size_pages = pages.frames.size_pages != 0 ? pages.frames.size_pages : pages.header.effective_size(size_bytes);
  TRY(check_size_is_possible(path, pages.size_pages, size_bytes / pages.header.page_size + pages.frames.end.frame));
  return pages;
}

bool may_bring_first_data(const Options& options) {
  const std::string& source = options.lease.first_data;
  if (source.empty()) return options.candidate && options.lease.cluster_id == 0;
  return options.candidate && (source == kAnyFirstData || source == advertised_url(options));
}

}  // namespace

Options without_doubtful_guesses(FileSystem& files, Options options) {
  ServeOptions& serve = options.program.serve;
  // An archive that cannot be examined may have any of these files as an upload.
  const Result<bool> has_archive = files.exists(database_path(options.data_dir, kArchiveName));
  if (!has_archive.ok() || has_archive.value()) serve.choice.found.clear();
  const bool is_sole = serve.choice.found.size() == 1 && may_bring_first_data(options);
  std::erase_if(serve.choice.found, [&](const std::string& name) {
    if (is_written_once(files, serve.dir + "/" + name)) return true;
    if (is_sole) return false;
    const Result<std::unique_ptr<File>> file = files.open(serve.dir + "/" + name, OpenMode::kReadOnly);
    const Result<DatabaseHeader> header = file.ok() ? header_of(*file.value()) : file.error();
    return header.ok() && !header.value().is_wal();
  });
  return options;
}

Result<std::vector<std::string>> entries_of(FileSystem& files, const std::string& directory) {
  if (!TRY(files.exists(directory))) return std::vector<std::string>();
  return files.list(directory);
}

Result<bool> has_history(FileSystem& files, const DatabasePaths& paths) {
  if (TRY(files.exists(paths.lost())) || !TRY(entries_of(files, paths.log())).empty()) return true;
  if (!TRY(files.exists(paths.control()))) return false;
  const std::unique_ptr<Control> control = TRY(Control::open_closed(files, paths.control()));
  return control->state().current.position.txid.value != 0 || control->state().planned_kind != PlannedKind::kNone;
}

Result<bool> has_any_history(FileSystem& files, const std::string& data_dir) {
  for (const std::string& entry : TRY(meta_entries(files, data_dir))) {
    const std::optional<std::string> name = unescape_database_name(entry);
    if (!name) continue;
    // The node reports what cannot be read.
    const Result<bool> has = has_history(files, DatabasePaths(data_dir, *name));
    if (!has.ok() || has.value()) return true;
  }
  return false;
}

Result<std::vector<std::string>> find_sqlite_files(FileSystem& files, const Options& options) {
  std::vector<std::string> names;
  TRY(add_sqlite_files(files, options, "", names));
  return names;
}

bool can_be_database(FileSystem& files, const FileChoice& choice, const std::string& path, const std::string& name) {
  const Result<FileInfo> info = files.info(path);
  if (!info.ok() || !S_ISREG(info.value().mode)) return false;
  const bool is_among_uploads = choice.finds_by_use && name != kArchiveName;
  if (is_among_uploads && obstacle_to_adoption(files, path, name) != Obstacle::kNone) return false;
  const Result<std::unique_ptr<File>> file = files.open(path, OpenMode::kReadOnly);
  return file.ok() && header_of(*file.value()).ok();
}

Result<WalAnchor> find_wal_end(FileSystem& files, const DatabasePaths& paths) {
  return TRY(read_committed_frames(files, paths.wal())).end;
}

Result<bool> wal_reaches(FileSystem& files, const DatabasePaths& paths, const WalAnchor& anchor) {
  const WalAnchor end = TRY(find_wal_end(files, paths));
  return end != WalAnchor() && end.salts == anchor.salts && end.frame >= anchor.frame;
}

Result<FileContent> read_file_content(FileSystem& files, const std::string& path, bool with_wal) {
  const CommittedPages pages = TRY(open_committed_pages(files, path, with_wal));
  const auto read = std::bind_front(&CommittedPages::read, &pages);
  const auto go_on = [](Pgno, ByteView, Checksum) { return Status(); };
  const Checksum checksum = TRY(hash_pages(pages.header.page_size, pages.size_pages, read, go_on));
  return FileContent{checksum, pages.header.change_counter, uint64_t{pages.size_pages} * pages.header.page_size,
                     pages.header.is_wal()};
}

Result<TreeState> check_file_trees(FileSystem& files, const std::string& path, bool with_wal) {
  const CommittedPages pages = TRY(open_committed_pages(files, path, with_wal));
  return check_trees(pages.header.page_size, pages.size_pages, std::bind_front(&CommittedPages::read, &pages));
}

Result<bool> is_whole_database(FileSystem& files, const std::string& path, bool with_wal) {
  TRY(check_no_hot_journal(files, path));
  if (with_wal && TRY(read_committed_frames(files, path + "-wal")).size_pages != 0) return true;
  return TRY(header_if_whole(*TRY(files.open(path, OpenMode::kReadOnly)))).has_value();
}

}  // namespace litefs
