#include "fuse/kernel/fusermount.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <vector>

#include "env/child_process.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kFusermountMax{30};
constexpr size_t kFusermountTextMax = 1024;

// `socket`: where the program sends the device; -1: nowhere.
Status run_fusermount(std::vector<std::string> words, int socket) {
  const auto ran =
      ChildProcess::run("running fusermount3",
                        {.words = std::move(words),
                         .descriptors = {ChildProcess::kSame, ChildProcess::kSame, ChildProcess::kOutput, socket},
                         .environment = std::vector<std::string>{"_FUSE_COMMFD=3"},
                         .has_own_group = false,
                         .keeps_blocked_signals = true},
                        {.time_max = kFusermountMax, .output_bytes_max = kFusermountTextMax});
  if (!ran.ok() && ran.error().system_error() == ENOENT)
    return Error(ErrorCode::kUnavailable, "fusermount3 is not installed (it is in the package fuse3)");
  if (!ran.ok()) return Error(ErrorCode::kUnavailable, ran.error().message());
  auto [code, text] = ran.value();
  if (!code) return Error(ErrorCode::kUnavailable, "fusermount3 does not end");
  if (code == 0 || (code == -1 && text.empty())) return {};  // the program says why whenever it fails
  while (text.ends_with('\n')) text.pop_back();
  std::replace(text.begin(), text.end(), '\n', ' ');
  return Error(ErrorCode::kUnavailable, text.empty() ? "fusermount3 has failed" : text);
}

Result<Descriptor> receive_device(int socket) {
  char byte = 0;
  iovec data = {&byte, 1};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))];
  msghdr message = {};
  message.msg_iov = &data;
  message.msg_iovlen = 1;
  message.msg_control = control;
  message.msg_controllen = sizeof control;
  const cmsghdr* rights =
      recvmsg(socket, &message, MSG_CMSG_CLOEXEC | MSG_DONTWAIT) > 0 ? CMSG_FIRSTHDR(&message) : nullptr;
  if (!rights || rights->cmsg_type != SCM_RIGHTS) return Error(ErrorCode::kUnavailable, "fusermount3 sent no device");
  int device = -1;
  std::memcpy(&device, CMSG_DATA(rights), sizeof device);
  return Descriptor(device);
}

}  // namespace

Result<Descriptor> fusermount(const std::string& path, const std::string& options) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
    return errno_error(errno, "making a socket for fusermount3");
  }
  const Descriptor ours(ends[0]);
  const Descriptor theirs(ends[1]);
  TRY(run_fusermount({"fusermount3", "-o", options, "--", path}, theirs.get()));
  return receive_device(ours.get());
}

Status fuserunmount(const std::string& path, bool detaches) {
  return run_fusermount({"fusermount3", detaches ? "-uz" : "-u", "--", path}, -1);
}

Result<std::unique_ptr<Placeholders>> Placeholders::open(const std::string& path) {
  Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory.valid()) return errno_error(errno, "opening the mount point " + path);
  return std::unique_ptr<Placeholders>(new Placeholders(std::move(directory)));
}

bool Placeholders::is_one(int directory, const std::string& name) {
  char target[NAME_MAX + 1];
  const ssize_t size = readlinkat(directory, name.c_str(), target, sizeof target);
  return size > 0 && name == std::string(target, static_cast<size_t>(size));
}

void Placeholders::add(const std::string& name) const {
  const std::string first = name.substr(0, name.find('/'));
  [[maybe_unused]] const int made = symlinkat(first.c_str(), directory_.get(), first.c_str());
}

// By the descriptor itself: every path to the directory leads into the mount.
std::vector<std::string> Placeholders::names() const {
  std::vector<std::string> names;
  Descriptor copy(fcntl(directory_.get(), F_DUPFD_CLOEXEC, 0));
  const std::unique_ptr<DIR, DirectoryCloser> listing(fdopendir(copy.get()));
  if (!listing) return names;
  copy.release();
  rewinddir(listing.get());
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this listing
  while (const dirent* entry = readdir(listing.get())) names.emplace_back(entry->d_name);
  return names;
}

void Placeholders::remove_all() const {
  for (const std::string& name : names()) {
    if (is_one(directory_.get(), name)) unlinkat(directory_.get(), name.c_str(), 0);
  }
}

void Placeholders::report_others(const Log& log) const {
  for (const std::string& name : names()) {
    struct stat info;
    if (name == "." || name == ".." || fstatat(directory_.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0)
      continue;
    if (!S_ISREG(info.st_mode)) continue;
    log.error(
           "a file lies beneath the mount and is not replicated: end whoever has it open, then stop the node and move "
           "it away")
        .kv("file", name);
  }
}

}  // namespace litefs
