#include "tools/daemon/chosen_directory.h"

#include <algorithm>
#include <filesystem>

#include "changelog/page_codec.h"
#include "preload/protocol.h"

namespace litefs {
namespace {

// A directory can have only shared locks, so a node takes its own and then looks for others.
std::vector<uint64_t> lock_bytes_of(const FileChoice& choice) {
  std::vector<uint64_t> bytes;
  bytes.reserve(choice.patterns.size() + 1);
  for (const std::string& pattern : choice.patterns) bytes.push_back(page_hash(0, as_bytes(pattern)).value >> 2);
  if (bytes.empty()) bytes.push_back(0);
  return bytes;
}

}  // namespace

bool ChosenDirectory::is_data_dir_taken() {
  const Result<std::unique_ptr<File>> lock = files_.open(options_.data_dir + "/lock", OpenMode::kReadOnly);
  const Result<bool> is_locked = lock.ok() ? lock.value()->is_locked(0, 1) : Result<bool>(false);
  return is_locked.ok() && is_locked.value();
}

// Some file systems have no locks on directories. There the data directory's lock has to do.
bool ChosenDirectory::has_rival(File& directory) const {
  return std::ranges::any_of(lock_bytes_of(options_.program.serve.choice), [&](uint64_t byte) {
    const Result<bool> is_locked = directory.is_locked(byte, 1);
    return is_locked.ok() && is_locked.value();
  });
}

bool ChosenDirectory::is_taken() {
  if (is_data_dir_taken()) return true;
  const std::string& path = options_.program.serve.dir;
  if (path.empty()) return false;
  const Result<std::unique_ptr<File>> directory = files_.open(path + "/.", OpenMode::kReadOnly);
  return directory.ok() && has_rival(*directory.value());
}

Status ChosenDirectory::take() {
  const ServeOptions& serve = options_.program.serve;
  if (serve.dir.empty()) return {};
  if (is_data_dir_taken())
    return Error(ErrorCode::kBusy, "another litefs runs on the data directory " + options_.data_dir);
  TRY(files_.make_directories(serve.dir));
  std::error_code error;
  const std::string root = std::filesystem::canonical(serve.dir, error);
  if (error) return errno_error(error.value(), "find " + serve.dir);
  TRY(check_no_links(root));
  std::unique_ptr<File> directory = TRY(files_.open(root, OpenMode::kReadOnly));
  for (const uint64_t byte : lock_bytes_of(serve.choice))
    static_cast<void>(directory->try_lock(byte, 1, LockKind::kShared).ok());
  if (has_rival(*directory))
    return Error(ErrorCode::kBusy, "another litefs, with another data.dir, replicates these databases in " + serve.dir);
  TRY(make_link(root));
  TRY(write_patterns());
  lock_ = std::move(directory);
  return {};
}

// The node follows no link below the directory, and would never see such a database.
Status ChosenDirectory::check_no_links(const std::string& root) const {
  for (const std::string& pattern : options_.program.serve.choice.patterns) {
    const std::filesystem::path path = std::filesystem::path(root) / fixed_path_of(pattern);
    std::error_code error;
    const std::filesystem::path real = std::filesystem::weakly_canonical(path, error);
    if (error || real / "" == path / "") continue;
    return Error(ErrorCode::kInvalid, "serve.databases: " + path.string() + " leads through a symbolic link; name " +
                                          real.string() + " instead");
  }
  return {};
}

// By them the preloaded library knows which new databases have to wait for a node that is away.
Status ChosenDirectory::write_patterns() {
  const FileChoice& choice = options_.program.serve.choice;
  std::string text;
  for (const std::string& pattern : choice.patterns) text += kChosenSign + parts_of_path(pattern);
  for (const std::string& pattern : choice.excluded) text += kExcludedSign + parts_of_path(pattern);
  const std::string path = options_.data_dir + "/" + kChosenName;
  const Result<Bytes> present = files_.read_all(path, text.size());
  if (present.ok() && std::ranges::equal(present.value(), as_bytes(text))) return {};
  // Without the file the library takes every database for chosen, so a full disk need not stop the start.
  return files_.write_atomically(path, as_bytes(text)).ok() ? Status() : files_.remove_if_there(path);
}

Status ChosenDirectory::make_link(const std::string& root) {
  namespace fs = std::filesystem;
  const std::string link = options_.data_dir + "/db", next = link + ".new";
  std::error_code error;
  if (fs::read_symlink(link, error) == root) return {};
  TRY(files_.make_directories(options_.data_dir));
  if (fs::is_directory(fs::symlink_status(link, error)) && !fs::remove(link, error)) {
    return Error(ErrorCode::kExists, link + " is not empty, but the databases are to be in " + root +
                                         ": move them there, and remove that directory");
  }
  TRY(files_.remove_if_there(next));
  fs::create_directory_symlink(root, next, error);
  if (error) return errno_error(error.value(), "make the link " + link);
  TRY(files_.rename(next, link));
  return files_.sync_directory(options_.data_dir);
}

}  // namespace litefs
