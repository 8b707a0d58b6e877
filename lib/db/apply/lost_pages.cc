#include "db/apply/lost_pages.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "db/kept/deleted_states.h"
#include "db/state/page_finder.h"
#include "db/state/page_hashes.h"
#include "db/state/paths.h"
#include "db/state/shared_pages.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

// In a rollback mode a page moves between file, journal and ID.base while it is looked for.
constexpr int kSearchesMax = 3;

Result<StoredHashes> open_checked_hashes(FileSystem& files, const SharedStatePaths& paths, const LostState& state) {
  StoredHashes hashes = TRY(StoredHashes::open(files, paths));
  Checksum sum;
  for (Pgno pgno = 1; pgno <= state.size_pages; ++pgno) sum ^= TRY(hashes.get(pgno));
  if (sum == state.position.checksum) return hashes;
  return Error(ErrorCode::kCorrupt, paths.sums() + " has changed since it was kept");
}

// Opens the state's own files, then the former files of its database that the node has put aside.
Status open_kept_files(FileSystem& files, const std::string& data_dir, const LostState& state, PageFinder& finder) {
  const DatabasePaths database(data_dir, state.database);
  const SharedStatePaths paths(database.lost(), state.id());
  TRY(finder.open_file(files, paths.pages()));
  TRY(finder.open_file(files, paths.base()));
  const std::string file = database.database().substr(database.database().rfind('/'));
  for (const std::string& name : TRY(files.list(database.lost()))) {
    if (name.starts_with("files-")) TRY(finder.open_database(files, (database.lost() + "/").append(name).append(file)));
  }
  const LostStates deleted = TRY(list_deleted_states(files, data_dir));
  for (const LostStates::Entry& entry : deleted.entries) {
    // These have the database's mode, which may keep this user out.
    if (entry.state.database == state.database) static_cast<void>(finder.open_database(files, entry.image_path).ok());
  }
  return {};
}

// Writes the state to `to`, which is empty, as a SQLite database in rollback format. `bases` are further databases in
// which to look for pages. Answers the number of pages that are nowhere; they are zeros.
Result<Pgno> assemble_lost_state(FileSystem& files, const std::string& data_dir, const LostState& state,
                                 const std::vector<std::string>& bases, File& to) {
  const DatabasePaths database(data_dir, state.database);
  const SharedStatePaths paths(database.lost(), state.id());
  StoredHashes hashes = TRY(open_checked_hashes(files, paths, state));
  Bytes page(state.page_size);
  PageSet written;
  Pgno missing = 0;
  for (int pass = 0; pass == 0 || (missing != 0 && pass < kSearchesMax); ++pass) {
    // The live database comes first: the node saves a page before that loses it.
    PageFinder finder;
    TRY(finder.open_database(files, database.database()));
    TRY(open_kept_files(files, data_dir, state, finder));
    for (const std::string& base : bases) TRY(finder.open_database(files, base));
    missing = 0;
    for (Pgno pgno = 1; pgno <= state.size_pages; ++pgno) {
      if (pgno == lock_page(state.page_size) || written.has(pgno)) continue;
      if (!finder.find(pgno, TRY(hashes.get(pgno)), page)) {
        ++missing;
        continue;
      }
      if (pgno == 1) set_local_bytes(page, false, 1, state.size_pages);
      TRY(to.write_at(uint64_t{pgno - 1} * page.size(), page));
      written.add(pgno);
    }
  }
  TRY(to.truncate(state.size_bytes()));
  TRY(to.sync());
  return missing;
}

// The image's pages have exactly the state's checksum.
Status check_image(File& image, const LostState& state) {
  const auto read = [&](Pgno pgno, MutableByteView page) {
    return image.read_exactly(uint64_t{pgno - 1} * page.size(), page);
  };
  const Checksum sum = TRY(hash_pages(state.page_size, state.size_pages, read, [](auto&&...) { return Status(); }));
  if (sum == state.position.checksum) return {};
  return Error(ErrorCode::kCorrupt, image.path() + " has changed since it was kept: its checksum is " +
                                        hex16(sum.value) + ", not " + hex16(state.position.checksum.value));
}

// Answers the number of missing pages.
Result<Pgno> write_export(FileSystem& files, const std::string& data_dir, const LostStates::Entry& entry,
                          const LostExportOptions& options, File& to) {
  const LostState& state = entry.state;
  if (state.shares_pages) {
    const Pgno missing = TRY(assemble_lost_state(files, data_dir, state, options.bases, to));
    if (missing == 0 || options.allows_missing) return missing;
    return Error(ErrorCode::kCorrupt,
                 "the state lacks " + std::to_string(missing) + " of its " + std::to_string(state.size_pages) +
                     " pages, which it shared with '" + state.database +
                     "': name a copy of that database from that time with -base, or export the rest with -force");
  }
  const std::unique_ptr<File> image = TRY(files.open(entry.image_path, OpenMode::kReadOnly));
  TRY(check_image(*image, state));
  if (!to.clone_from(*image).ok()) TRY(copy_content(*image, to));
  TRY(to.truncate(state.size_bytes()));
  TRY(to.sync());
  return Pgno{0};
}

}  // namespace

Result<LostPages> count_lost_pages(FileSystem& files, const std::string& data_dir, const LostState& state) {
  LostPages count;
  if (!state.shares_pages) {
    count.kept = state.size_pages;
    return count;
  }
  const DatabasePaths database(data_dir, state.database);
  const SharedStatePaths paths(database.lost(), state.id());
  StoredHashes hashes = TRY(open_checked_hashes(files, paths, state));
  std::unique_ptr<StoredHashes> live;
  if (TRY(files.exists(database.database())) && TRY(files.exists(database.sums()))) {
    live = std::make_unique<StoredHashes>(TRY(files.open(database.sums(), OpenMode::kReadOnly)), 0);
  }
  PageFinder own;
  TRY(open_kept_files(files, data_dir, state, own));
  Bytes page(state.page_size);
  for (Pgno pgno = 1; pgno <= state.size_pages; ++pgno) {
    if (pgno == lock_page(state.page_size)) continue;
    const Checksum hash = TRY(hashes.get(pgno));
    if (live && TRY(live->get(pgno)) == hash) {
      ++count.shared;
    } else {
      ++(own.find(pgno, hash, page) ? count.kept : count.missing);
    }
  }
  return count;
}

Result<Pgno> export_lost_state(FileSystem& files, const std::string& data_dir, const std::string& database,
                               const std::string& id, const std::string& to, const LostExportOptions& options) {
  const LostStates all = TRY(list_lost_states(files, data_dir));
  auto found = std::find_if(all.entries.begin(), all.entries.end(), [&](const LostStates::Entry& e) {
    return e.state.database == database && e.state.id() == id;
  });
  if (found == all.entries.end()) {
    const Result<LostState> unlisted =
        read_manifest(files, lost_manifest_path(DatabasePaths(data_dir, database).lost(), id));
    if (!unlisted.ok() && unlisted.error().code() != ErrorCode::kNotFound) return unlisted.error();
    return Error(ErrorCode::kNotFound, "no lost state " + id + " of '" + database + "' in " + data_dir);
  }
  for (const std::string& base : options.bases) TRY(files.info(base));
  std::unique_ptr<File> copy = TRY(files.open(to, OpenMode::kCreateNew));
  Result<Pgno> missing = write_export(files, data_dir, *found, options, *copy);
  const Status copied = missing.ok() ? files.sync_directory(directory_of(to)) : Status(missing.error());
  if (copied.ok()) return missing;
  copy.reset();
  Status removed = files.remove(to);
  return removed.ok() ? copied.error() : copied.error().with_context(removed.error().message());
}

}  // namespace litefs
