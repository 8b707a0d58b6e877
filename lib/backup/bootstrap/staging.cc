#include "backup/bootstrap/staging.h"

#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "backup/bootstrap/local_data.h"
#include "changelog/page_codec.h"
#include "db/state/directories.h"
#include "db/state/page_sums.h"
#include "env/data_layout.h"
#include "env/process.h"
#include "node/cluster/identity.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

constexpr const char* kOpenStagingName = "/restoring";
constexpr const char* kCommittedStagingName = "/restored";
constexpr const char* kReplacesName = "/replaces";
constexpr size_t kChecksumDigits = 16;
constexpr size_t kHashedAtOnceBytes = 256u << 10;

// Follows no link: a link is removed by the first call.
Status remove_with_content(FileSystem& files, const std::string& path) {
  Status removed = files.remove_if_there(path);
  if (removed.ok()) return {};
  const Result<std::vector<std::string>> entries = files.list(path);
  if (!entries.ok()) return removed;
  const std::string directory = path + "/";
  for (const std::string& entry : entries.value()) TRY(remove_with_content(files, directory + entry));
  return files.remove(path);
}

Error is_in_the_way(const std::string& path, const std::string& name) {
  return Error(ErrorCode::kExists, path + " is in the way of the restored database '" + name + "': move it away");
}

}  // namespace

Staging::Staging(const NodeEnvironment& environment, const Options& options)
    : env_(environment),
      files_(environment.files),
      options_(options),
      open_(options.data_dir + kOpenStagingName),
      committed_(options.data_dir + kCommittedStagingName) {}

bool Staging::is_there(FileSystem& files, const std::string& data_dir) {
  return files.info(data_dir + kOpenStagingName).ok() || files.info(data_dir + kCommittedStagingName).ok();
}

Status Staging::discard() { return remove_with_content(files_, open_); }

Status Staging::begin() {
  TRY(files_.make_directories(databases_dir(options_.data_dir)));
  TRY(files_.make_directories(open_ + "/meta"));
  const FileInfo made = TRY(files_.info(open_));
  // Not every file system has permissions.
  static_cast<void>(files_.set_owner(open_, made.uid, made.gid, S_IRWXU).ok());
  return {};
}

Status Staging::note_attempt(Status attempted) {
  const std::string path = options_.data_dir + "/" + kWaitReasonName;
  const Status noted = attempted.ok() ? files_.remove_if_there(path)
                                      : files_.write_atomically(path, as_bytes(attempted.error().message()));
  static_cast<void>(noted.ok());  // the log has the reason too
  return attempted;
}

Status Staging::check_place(const std::string& name) {
  const DatabasePaths paths(options_.data_dir, name);
  for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
    const std::string parent = paths.root() + "/" + name.substr(0, end);
    const Result<FileInfo> there = files_.info(parent);
    if (there.ok() && !S_ISDIR(there.value().mode)) return is_in_the_way(parent, name);
  }
  // SQLite would lay a WAL or a journal over the restored file.
  for (const std::string& path : {paths.database(), paths.wal(), paths.journal()}) {
    const Result<FileInfo> there = files_.info(path);
    if (!there.ok() && there.error().code() == ErrorCode::kNotFound) continue;
    const FileInfo info = TRY(there);
    if (!S_ISREG(info.mode) || info.size_bytes != 0) return is_in_the_way(path, name);
    TRY(check_closed(name));
  }
  return {};
}

Status Staging::check_closed(const std::string& name) {
  const DatabasePaths paths(options_.data_dir, name);
  const std::vector<ProcessName> users = processes_with_open({paths.database(), paths.wal(), paths.journal()});
  if (users.empty()) return {};
  return Error(ErrorCode::kExists, paths.database() + " is open in " + process_list_text(users) +
                                       ", which would not see the restored database: start it after this node");
}

Status Staging::put(const std::string& name, PastDatabase& past, const RestoreProgress& progress) {
  const DatabasePaths paths(open_, name);
  const PastDatabase::Info& info = past.info();
  TRY(remove(name));
  TRY(files_.make_directories(paths.meta()));
  const std::unique_ptr<File> file = TRY(files_.open(paths.load(), OpenMode::kCreateNew));
  TRY(past.restore(file.get(), progress));
  // The backup does not know the journal mode. As on a replica it is WAL, which an application may have set only once.
  ControlState state;
  state.change_counter = static_cast<uint32_t>(info.position.txid.value);
  Bytes page(info.page_size);
  TRY(file->read_exactly(0, page));
  mask_local_bytes(page);
  set_local_bytes(page, true, state.change_counter, info.size_pages);
  TRY(file->write_at(0, page));
  TRY(file->sync());
  TRY(write_sums(paths, *file, info));
  TRY(give_permissions(paths, info.permissions));
  const FileInfo written = TRY(file->info());
  state.id = info.id;
  state.page_size = info.page_size;
  state.current = ControlPoint{info.position, info.size_pages, WalAnchor()};
  state.clean_size_bytes = written.size_bytes;
  state.clean_mtime_ns = written.mtime_ns;
  return write_control(paths, state);
}

Status Staging::allow_replacing(const std::string& name, Checksum checksum) {
  return files_.write_atomically(DatabasePaths(open_, name).meta() + kReplacesName, as_bytes(hex16(checksum.value)));
}

Status Staging::move_file_alone(const std::string& name) {
  TRY(move_to_place(DatabasePaths(open_, name)));
  return files_.sync_directory(directory_of(DatabasePaths(options_.data_dir, name).database()));
}

// The start hashes the file again, under its locks.
Status Staging::put_present(const std::string& name, const FileMatch& file) {
  const DatabasePaths paths(open_, name);
  TRY(remove(name));
  TRY(files_.make_directories(paths.meta()));
  ControlState state;
  state.id = file.id;
  state.page_size = file.page_size;
  state.current = ControlPoint{file.position, file.size_pages, WalAnchor()};
  state.sums_in_doubt = true;
  return write_control(paths, state, !file.is_changed);
}

Status Staging::move_control_alone(const std::string& name) {
  const DatabasePaths to(options_.data_dir, name);
  // These notes are about the file that has been replaced.
  for (const std::string& path : {to.missing(), to.damaged(), to.diverged()}) TRY(files_.remove_if_there(path));
  TRY(files_.rename(DatabasePaths(open_, name).control(), to.control()));
  return files_.sync_directory(to.meta());
}

Status Staging::put_deleted(const std::string& name, DatabaseId id, const Position& deletion) {
  const DatabasePaths paths(open_, name);
  TRY(remove(name));
  TRY(files_.make_directories(paths.meta()));
  ControlState state;
  state.id = id;
  state.current.position = deletion;
  return write_control(paths, state);
}

Status Staging::remove(const std::string& name) {
  return remove_with_content(files_, DatabasePaths(open_, name).meta());
}

// They need no sync: after a power cut a start checks them.
Status Staging::write_sums(const DatabasePaths& paths, File& file, const PastDatabase::Info& info) {
  const std::unique_ptr<PageSums> sums = TRY(PageSums::open(files_, paths.sums()));
  TRY(sums->reserve(info.size_pages));
  Bytes pages;
  for (uint64_t offset_bytes = 0; offset_bytes < info.size_bytes(); offset_bytes += pages.size()) {
    pages.resize(std::min<uint64_t>(kHashedAtOnceBytes, info.size_bytes() - offset_bytes));
    TRY(file.read_exactly(offset_bytes, pages));
    for (size_t at = 0; at < pages.size(); at += info.page_size) {
      const auto pgno = static_cast<Pgno>((offset_bytes + at) / info.page_size + 1);
      const MutableByteView page = MutableByteView(pages).subspan(at, info.page_size);
      if (pgno == 1) mask_local_bytes(page);
      if (pgno != lock_page(info.page_size)) sums->set(pgno, page_hash(pgno, page));
    }
  }
  if (sums->combined(info.size_pages) == info.position.checksum) return {};
  return Error(ErrorCode::kCorrupt, paths.load() + " does not hold what was written to it");
}

// By the rules of a replica (db/files/file_permissions.h).
Status Staging::give_permissions(const DatabasePaths& paths, const std::optional<Permissions>& stored) {
  constexpr uint32_t kOwnersRights = S_IRUSR | S_IWUSR;
  const FileInfo here = TRY(files_.info(paths.load()));
  const FileInfo above = TRY(files_.info(databases_dir(options_.data_dir) + "/."));
  Permissions given{above.uid, above.gid, stored ? stored->mode | kOwnersRights : kOwnersRights};
  if (stored && !options_.program.serve.dir.empty() && runs_as_root() && above.uid == 0)
    given = {stored->uid, above.gid == 0 ? stored->gid : above.gid, given.mode};
  if (!options_.fuse_dir.empty()) {
    if (stored) given = {stored->uid, stored->gid, runs_as_root() ? stored->mode : given.mode};
    given = {options_.fuse_uid.value_or(given.uid), options_.fuse_gid.value_or(given.gid), given.mode};
  }
  const Status set = files_.set_owner(paths.load(), given.uid, given.gid, given.mode);
  if (set.ok()) return {};
  // A container may lack CAP_CHOWN, or that user.
  env_.log.warning("a database cannot be given its owner").kv("database", paths.name()).error(set.error());
  return files_.set_owner(paths.load(), here.uid, here.gid, given.mode);
}

// As a replica's, from which a start goes on in either role without recording anything. What a primary's file has
// beyond the position becomes a transaction.
Status Staging::write_control(const DatabasePaths& paths, ControlState state, bool is_replicas) {
  state.applied_last = is_replicas ? 1 : 0;
  state.boot = page_hash(0, as_bytes(env_.clock.boot_id())).value;
  const std::unique_ptr<Control> control = TRY(Control::open(files_, paths.control()));
  control->store(state);
  TRY(control->sync());
  return files_.sync_directory(paths.meta());
}

Status Staging::commit(const Identity& identity) {
  {
    const std::unique_ptr<NodeFile> node = TRY(NodeFile::open(files_, open_, env_.random));
    TRY(node->set_place(identity.node, {}));
    TRY(node->join(identity.cluster, identity.epoch));
    TRY(node->set_replicas(identity.replicas));
    TRY(node->set_restored(identity.restored_epoch, identity.replaced_cluster));
  }
  TRY(files_.sync_directory(open_ + "/meta"));
  TRY(files_.sync_directory(open_));
  TRY(files_.rename(open_, committed_));
  TRY(files_.sync_directory(options_.data_dir));
  TRY(finish_committed());
  return {};
}

Result<bool> Staging::finish_committed() {
  if (!TRY(files_.exists(committed_))) return false;
  const std::vector<std::string> entries = TRY(entries_of(files_, committed_ + "/meta"));
  TRY(move_databases(entries));
  const std::string meta = options_.data_dir + "/meta";
  if (!TRY(files_.exists(meta))) TRY(make_private_directory(files_, meta));
  for (const std::string& entry : entries) {
    const std::string name = unescape_database_name(entry).value_or(entry);
    const DatabasePaths paths(options_.data_dir, name);
    if (TRY(has_history(files_, paths))) return is_in_the_way(paths.meta(), name);
    TRY(remove_with_content(files_, paths.meta()));
    TRY(files_.remove_if_there(DatabasePaths(committed_, name).meta() + kReplacesName));
    TRY(files_.rename(DatabasePaths(committed_, name).meta(), paths.meta()));
    if (directory_of(paths.meta()) != meta) TRY(files_.sync_directory(directory_of(paths.meta())));
  }
  TRY(files_.sync_directory(meta));
  TRY(files_.remove_if_there(roster_path(options_)));  // of a time without data
  if (TRY(files_.exists(committed_ + "/node"))) TRY(files_.rename(committed_ + "/node", options_.data_dir + "/node"));
  TRY(files_.sync_directory(options_.data_dir));
  TRY(remove_with_content(files_, committed_));
  TRY(files_.sync_directory(options_.data_dir));
  return true;
}

Status Staging::move_databases(const std::vector<std::string>& entries) {
  std::set<std::string> changed;
  for (const std::string& entry : entries) {
    const std::string name = unescape_database_name(entry).value_or(entry);
    const DatabasePaths staged(committed_, name);
    const DatabasePaths to(options_.data_dir, name);
    const bool is_here = TRY(files_.exists(staged.load()));
    if (is_here) {
      TRY(clear_place(staged));
      TRY(move_to_place(staged));
    }
    // A start that was cut off may have moved it.
    if (is_here || files_.info(to.database()).ok()) changed.insert(directory_of(to.database()));
  }
  for (const std::string& directory : changed) TRY(files_.sync_directory(directory));
  return {};
}

Status Staging::clear_place(const DatabasePaths& staged) {
  const DatabasePaths to(options_.data_dir, staged.name());
  if (Status is_free = check_place(to.name()); !is_free.ok()) {
    const Result<Bytes> allowed = files_.read_all(staged.meta() + kReplacesName, kChecksumDigits);
    const Result<FileContent> there = read_file_content(files_, to.database());
    // A start that was cut off may have removed the file but not its WAL, or have copied the restored one already.
    bool gives_way = allowed.ok() && !there.ok() && there.error().code() == ErrorCode::kNotFound;
    if (there.ok()) {
      const Checksum found = there.value().checksum;
      gives_way = (allowed.ok() && hex16(found.value) == std::string(allowed.value().begin(), allowed.value().end())) ||
                  found == TRY(read_file_content(files_, staged.load())).checksum;
    }
    if (!gives_way) return is_free;
    TRY(check_closed(to.name()));
  }
  for (const std::string& path : {to.database(), to.wal(), to.shm(), to.journal()}) TRY(files_.remove_if_there(path));
  return {};
}

Status Staging::move_to_place(const DatabasePaths& staged) {
  const DatabasePaths to(options_.data_dir, staged.name());
  const DatabaseDirectories directories{files_, to.root(), [](const std::string&) {}};
  TRY(make_parents(directories, to.name(), TRY(files_.info(staged.load())).uid));
  return move_file(files_, staged.load(), to.database());
}

}  // namespace litefs
