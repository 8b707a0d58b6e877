#include "tools/daemon/node_user.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>

#include "env/descriptor.h"
#include "env/file.h"
#include "tools/client/effective_user.h"

namespace litefs {
namespace {

constexpr size_t kUserEntryBytesMax = 1 << 20;  // a group's entry lists its members

Result<gid_t> find_group(const std::string& word) {
  if (const Result<uint32_t> number = parse_owner_id(word); number.ok()) return number.value();
  std::vector<char> buffer(kUserEntryBytesMax);
  group entry{};
  group* found = nullptr;
  getgrnam_r(word.c_str(), &entry, buffer.data(), buffer.size(), &found);
  if (!found) return Error(ErrorCode::kInvalid, "user: this machine has no group '" + word + "'");
  return found->gr_gid;
}

std::vector<gid_t> groups_of(const passwd& entry) {
  std::vector<gid_t> groups(NGROUPS_MAX);
  int count = NGROUPS_MAX;
  getgrouplist(entry.pw_name, entry.pw_gid, groups.data(), &count);
  groups.resize(static_cast<size_t>(std::clamp(count, 0, NGROUPS_MAX)));
  return groups;
}

// A new volume has lost+found.
bool is_unused_directory(const std::string& path) {
  const Result<std::vector<std::string>> names = posix_file_system()->list(path);
  if (!names.ok()) return names.error().code() == ErrorCode::kNotFound;
  return std::all_of(names.value().begin(), names.value().end(), [](const auto& name) { return name == "lost+found"; });
}

Status check_way_to(const ProcessUser& user, const std::string& key, const std::string& path) {
  std::string above = directory_of(path);
  while (above.size() > 1 && access(above.c_str(), F_OK) != 0 && errno == ENOENT) above = directory_of(above);
  if (user.may(above, X_OK)) return {};
  return Error(ErrorCode::kInvalid, "the user " + user.name + " cannot reach " + path + ", as it may not enter " +
                                        above + " or a directory above; change their modes, or " + key);
}

// The files that each run writes tell of a run as another user. A walk through all databases would delay each start.
std::string first_foreign_path(const ProcessUser& user, const Options& options) {
  for (const std::string name : {"", "/lock", "/node", "/formats", "/raft", "/roster", "/meta", "/db", "/local"}) {
    std::string path = options.data_dir + name;
    const bool is_shown = name == "/db" || name == "/local";
    struct stat info {};
    if (stat(path.c_str(), &info) != 0 || (is_shown && user.serves_others(options))) continue;
    // The mount belongs to the owner of this directory, and lets nobody else in.
    if (name == "/db" && !options.fuse_dir.empty() && (info.st_uid != user.uid || info.st_gid == 0)) return path;
    if (!user.may(path, R_OK | W_OK | (S_ISDIR(info.st_mode) ? X_OK : 0))) return path;
  }
  return "";
}

}  // namespace

Result<ProcessUser> ProcessUser::find(const UserOptions& options) {
  std::vector<char> buffer(kUserEntryBytesMax);
  passwd entry{};
  passwd* found = nullptr;
  const Result<uint32_t> number = parse_owner_id(options.name);
  if (number.ok()) {
    getpwuid_r(number.value(), &entry, buffer.data(), buffer.size(), &found);
  } else {
    getpwnam_r(options.name.c_str(), &entry, buffer.data(), buffer.size(), &found);
  }
  if (!found && (!number.ok() || options.group.empty())) {
    return Error(ErrorCode::kInvalid,
                 "user: this machine has no user '" + options.name + "'; add the user, or write numbers as UID:GID");
  }
  ProcessUser user{.uid = found ? entry.pw_uid : number.value(),
                   .gid = options.group.empty() ? entry.pw_gid : TRY(find_group(options.group)),
                   .name = found ? entry.pw_name : options.name,
                   .home = found ? entry.pw_dir : "/"};
  user.groups = options.group.empty() ? groups_of(entry) : std::vector<gid_t>{user.gid};
  if (user.uid == 0) return Error(ErrorCode::kInvalid, "user: '" + options.name + "' is root; leave the key out");
  return user;
}

bool ProcessUser::serves_others(const Options& options) const {
  if (options.fuse_dir.empty()) return false;
  return options.fuse_allow_other || options.fuse_uid.value_or(uid) != uid || options.fuse_gid.value_or(gid) != gid;
}

// If root cannot act as the user, the change of the user fails too, and says why.
bool ProcessUser::may(const std::string& path, int access_mode) const {
  if (geteuid() != 0) return access(path.c_str(), access_mode) == 0 || errno != EACCES;
  const Result<std::unique_ptr<EffectiveUser>> acting = EffectiveUser::become(uid, gid, groups);
  return !acting.ok() || faccessat(AT_FDCWD, path.c_str(), access_mode, AT_EACCESS) == 0 || errno != EACCES;
}

Status ProcessUser::check_directories(const Options& options) const {
  TRY(check_way_to(*this, "data.dir", options.data_dir));
  if (!options.fuse_dir.empty()) TRY(check_way_to(*this, "fuse.dir", options.fuse_dir));
  if (is_unused_directory(options.data_dir)) return {};
  const std::string foreign = first_foreign_path(*this, options);
  if (foreign.empty()) return {};
  // Applications' databases keep their owners.
  const std::string which = serves_others(options) ? "--from=0 " : "";
  return Error(ErrorCode::kInvalid, foreign + " does not belong to the user " + name +
                                        "; while no node runs, run 'chown -R " + which + std::to_string(uid) + ":" +
                                        std::to_string(gid) + " " + options.data_dir + "'");
}

Status ProcessUser::take_directory(const std::string& path) const {
  TRY(posix_file_system()->make_directories(path));
  // The user may be able to put a link there, which must give it no other directory.
  const Descriptor directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  struct stat info {};
  if (!directory.valid() || fstat(directory.get(), &info) != 0 || info.st_uid == uid) return {};
  // All may write a directory such as /tmp, and it is nobody's.
  if ((info.st_mode & S_IWOTH) != 0 || !is_unused_directory("/proc/self/fd/" + std::to_string(directory.get()))) {
    return {};
  }
  if (fchown(directory.get(), uid, gid) == 0) return {};
  const int error = errno;
  return may(path, R_OK | W_OK | X_OK) ? Status() : errno_error(error, "give " + path + " to the user " + name);
}

}  // namespace litefs
