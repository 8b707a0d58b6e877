#include "files/kept_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "env/data_layout.h"
#include "env/directory_tree.h"
#include "files/file_tree.h"
#include "files/lost_files.h"
#include "operations/client/temporary_directory.h"

namespace litefs {
namespace {

Result<Place> kept_place(const std::string& directory, const std::string& path, bool makes_parents = false) {
  const Descriptor top(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!top.valid()) return errno_error(errno, "open " + directory);
  return Place::find(top.get(), path, directory + "/" + path, makes_parents);
}

// A file keeps its mode and its time, and its owner if root copies it.
Status copy_kept_file(const Place& from, const Place& to, OperationContext& context) {
  constexpr int64_t kSecondNs = 1'000'000'000;
  const FileStamp stamp = TRY(from.stamp()).value_or(FileStamp());
  if (stamp.kind() == FileEntry::Kind::kLink)
    return symlinkat(TRY(from.read_link()).c_str(), to.directory(), to.name()) == 0 ? Status() : to.error("link");
  const Descriptor source = TRY(from.open(FileEntry::Kind::kFile));
  const Descriptor copy(openat(to.directory(), to.name(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!copy.valid()) return to.error("create");
  TRY(from.read_chunks(source.get(), 0, stamp.size_bytes, [&](ByteView chunk) -> Status {
    TRY(context.check_interrupted());
    errno = ENOSPC;  // the cause of a short write
    return write(copy.get(), chunk.data(), chunk.size()) == std::ssize(chunk) ? Status() : to.error("write");
  }));
  const int64_t mtime_ns = std::max<int64_t>(0, stamp.mtime_ns);
  const timespec times[] = {{0, UTIME_OMIT}, {mtime_ns / kSecondNs, mtime_ns % kSecondNs}};
  if (geteuid() == 0 && fchown(copy.get(), stamp.uid, stamp.gid) != 0 && errno != EPERM) return to.error("give away");
  const bool is_done =
      fchmod(copy.get(), stamp.mode & ACCESSPERMS) == 0 && futimens(copy.get(), times) == 0 && fsync(copy.get()) == 0;
  return is_done ? Status() : to.error("write");
}

// LostFiles leaves out the key of the first directory.
std::string tree_path_of(const FileTree& tree, const std::string& file) {
  return file.contains('/') && tree.root_of(file) ? file : "./" + file;
}

Status check_restorable(const FileTree& tree, const std::string& path) {
  const std::optional<FileStamp> present = TRY(tree.stamp(path));
  const bool is_directory = present && present->is_directory();
  if (!is_directory && tree.use_of(path) == FileTree::Use::kOrdinary) return {};
  return Error(ErrorCode::kExists, tree.shown(path) + (is_directory ? " is a directory" : " belongs to a database") +
                                       " now. Nothing was changed; 'litefs kept export' writes the files elsewhere");
}

Status put_file_back(const Place& from, const FileTree& tree, const std::string& path, LostFiles& lost,
                     OperationContext& context) {
  const Place to = TRY(tree.place(path, true));
  const Place beside = TRY(tree.place(directory_of(path) + "/" + tree.temporary_name()));
  const auto put = [&]() -> Status {
    TRY(copy_kept_file(from, beside, context));
    if (const std::optional<FileStamp> present = TRY(to.stamp())) TRY(lost.keep(path, to, *present));
    // The application may have made the file again meanwhile. Not every file system has the flag.
    if (renameat2(beside.directory(), beside.name(), to.directory(), to.name(), RENAME_NOREPLACE) == 0) return {};
    if (errno == EINVAL && renameat(beside.directory(), beside.name(), to.directory(), to.name()) == 0) return {};
    return to.error("restore");
  };
  Status done = put();
  if (!done.ok()) unlinkat(beside.directory(), beside.name(), 0);
  return done;
}

}  // namespace

Status export_kept_files(const std::string& directory, const std::string& target, OperationContext& context) {
  TemporaryDirectory temporary;
  const std::string partial = TRY(temporary.make_at(directory_of(target) + "/.litefs-export"));
  const std::unique_ptr<FileSystem> files = posix_file_system();
  TRY(files->info(directory));  // a copy that has been removed is not an empty one
  for (const FileBelow& file : TRY(list_tree(*files, directory))) {
    const Place to = TRY(kept_place(partial, file.name, true));
    TRY(copy_kept_file(TRY(kept_place(directory, file.name)), to, context));
    TRY(files->sync_directory(directory_of(to.shown())));
  }
  TRY(files->rename(partial, target));
  return files->sync_directory(directory_of(target));
}

Status restore_kept_files(const std::string& directory, const std::vector<std::string>& roots,
                          OperationContext& context) {
  if (roots.empty())
    return Error(ErrorCode::kInvalid, "the node has no files.dir; 'litefs kept export' writes the files");
  // The user who has put the files aside can write both places, and must own what is made there.
  const FileInfo owner = TRY(posix_file_system()->info(directory));
  const OperationContext::Scope keeper_user = TRY(context.act_as_owner(owner));
  std::vector<FilesOptions::Directory> directories(roots.size());
  for (size_t i = 0; i < roots.size(); ++i) directories[i].path = roots[i];
  const std::string& data_dir = context.node.data_dir();
  std::error_code unknown;
  FileTree tree(directories, {data_dir, std::filesystem::canonical(databases_dir(data_dir), unknown)},
                ".litefs-restore-" + std::to_string(getpid()));
  TRY(tree.open());
  const std::vector<FileBelow> files = TRY(list_tree(*posix_file_system(), directory));
  for (const FileBelow& file : files) TRY(check_restorable(tree, tree_path_of(tree, file.name)));
  LostFiles lost(data_dir);
  for (const FileBelow& file : files)
    TRY(put_file_back(TRY(kept_place(directory, file.name)), tree, tree_path_of(tree, file.name), lost, context));
  return {};
}

}  // namespace litefs
