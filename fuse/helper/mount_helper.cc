#include "fuse/helper/mount_helper.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "env/capabilities.h"
#include "env/file.h"
#include "fuse/kernel/protocol.h"

namespace litefs {
namespace {

constexpr timeval kHelperAnswerMax = {.tv_sec = 10, .tv_usec = 0};

bool is_fuse_device(int descriptor) {
  constexpr unsigned kMiscMajor = 10, kFuseMinor = 229;
  struct stat info {};
  return fstat(descriptor, &info) == 0 && S_ISCHR(info.st_mode) && info.st_rdev == makedev(kMiscMajor, kFuseMinor);
}

}  // namespace

// A request, or its answer.
struct MountHelper::Message {
  struct Body {
    Verb verb = Verb::kUnmount;
    int32_t value = 0;    // the argument, or the result
    uint32_t number = 0;  // tells the answer from that to a request which has timed out
  };
  Body body{};
  std::array<int, 2> descriptors{-1, -1};  // the device, then the file

  bool send(int socket) {
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof descriptors)] = {};
    iovec bytes{&body, sizeof body};
    msghdr header{};
    header.msg_iov = &bytes;
    header.msg_iovlen = 1;
    if (descriptors[0] >= 0) {
      const size_t size = descriptors[1] >= 0 ? sizeof descriptors : sizeof(int);
      header.msg_control = control;
      header.msg_controllen = CMSG_SPACE(size);
      cmsghdr* rights = CMSG_FIRSTHDR(&header);
      rights->cmsg_level = SOL_SOCKET;
      rights->cmsg_type = SCM_RIGHTS;
      rights->cmsg_len = CMSG_LEN(size);
      std::memcpy(CMSG_DATA(rights), descriptors.data(), size);
    }
    ssize_t sent = 0;
    do sent = sendmsg(socket, &header, MSG_NOSIGNAL);
    while (sent < 0 && errno == EINTR);
    return sent == sizeof body;
  }

  // False with EPIPE: the other side has ended.
  bool receive(int socket) {
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof descriptors)] = {};
    iovec bytes{&body, sizeof body};
    msghdr header{};
    header.msg_iov = &bytes;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
    ssize_t size = 0;
    do size = recvmsg(socket, &header, MSG_CMSG_CLOEXEC);
    while (size < 0 && errno == EINTR);
    if (size >= 0 && size != sizeof body) errno = EPIPE;
    if (size != sizeof body) return false;
    const cmsghdr* rights = CMSG_FIRSTHDR(&header);
    if (rights && rights->cmsg_type == SCM_RIGHTS && rights->cmsg_len <= CMSG_LEN(sizeof descriptors)) {
      std::memcpy(descriptors.data(), CMSG_DATA(rights), rights->cmsg_len - CMSG_LEN(0));
    }
    return true;
  }
};

// A copy of one thread of many, so it makes system calls only. It trusts no request.
class MountHelper::Process {
 public:
  Process(const char* name, const std::array<dev_t, 2>& devices) : name_(name), devices_(devices) {}

  // `above` is the mount point's directory: nobody can lead the process elsewhere by changing the path to it.
  void run(int socket, int above) const {
    ChildProcess::detach("litefs-helper");
    // Else the user's processes could read the node's secrets in this copy of its memory.
    prctl(PR_SET_DUMPABLE, 0);
    if (fchdir(above) == 0 && ChildProcess::keep_only({socket}) &&
        keep_thread_capabilities(capability_bit(CAP_SYS_ADMIN))) {
      for (bool goes_on = Message().send(STDIN_FILENO); goes_on;) goes_on = serve_one();
    }
  }

 private:
  bool serve_one() const {
    Message request;
    if (!request.receive(STDIN_FILENO)) return false;
    Message answer{.body = request.body};
    answer.body.value = perform(request);
    if (answer.body.value < 0) answer.body.value = -errno;
    for (const int descriptor : request.descriptors) {
      if (descriptor >= 0) close(descriptor);
    }
    return answer.send(STDIN_FILENO);
  }

  int perform(const Message& request) const {
    if (request.body.verb == Verb::kUnmount) return unmount(request.body.value != 0);
    const auto [device, file] = request.descriptors;
    if (!is_fuse_device(device)) return refuse();
    BackingMap map = {file, 0, 0};
    auto id = static_cast<uint32_t>(request.body.value);
    return request.body.verb == Verb::kRegister ? ioctl(device, kBackingOpen, &map) : ioctl(device, kBackingClose, &id);
  }

  // As unmount() in mount_point.cc.
  int unmount(bool detaches) const {
    // Without a mask this is no request to the mount, and works on any user's.
    struct statx top {};
    if (statx(AT_FDCWD, name_, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, 0, &top) != 0) return -1;
    const dev_t device = makedev(top.stx_dev_major, top.stx_dev_minor);
    if (device != devices_[0] && device != devices_[1]) return refuse();
    const int flags = UMOUNT_NOFOLLOW | (detaches ? MNT_DETACH : 0);
    if (umount2(name_, flags | MNT_FORCE) == 0) return 0;
    return errno == EPERM ? umount2(name_, flags) : -1;
  }

  static int refuse() {
    errno = EINVAL;
    return -1;
  }

  const char* const name_;
  const std::array<dev_t, 2> devices_;
};

Result<std::unique_ptr<MountHelper>> MountHelper::start(const std::string& path, const std::array<dev_t, 2>& devices,
                                                        std::function<void()> lost) {
  constexpr const char* kWhat = "starting the mount's helper process";
  const Descriptor above(open(directory_of(path).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  int ends[2];
  if (!above.valid() || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
    return errno_error(errno, kWhat);
  }
  Descriptor ours(ends[0]), its(ends[1]);
  for (const int limit : {SO_RCVTIMEO, SO_SNDTIMEO}) {
    if (setsockopt(ours.get(), SOL_SOCKET, limit, &kHelperAnswerMax, sizeof kHelperAnswerMax) != 0) {
      return errno_error(errno, kWhat);
    }
  }
  const std::string name = path.substr(path.rfind('/') + 1);
  const auto serve = [&] { Process(name.c_str(), devices).run(its.get(), above.get()); };
  ChildProcess process = TRY(ChildProcess::clone(kWhat, 0, serve));
  its.reset();
  std::unique_ptr<MountHelper> helper(new MountHelper(std::move(ours), std::move(process), std::move(lost)));
  // Until it says so it has copies of the node's descriptors, and with them the node's locks.
  if (!Message().receive(helper->socket_.get())) return errno_error(errno, kWhat);
  return helper;
}

int MountHelper::register_backing(int device, int file) {
  return ask({.body = {.verb = Verb::kRegister}, .descriptors = {device, file}});
}

int MountHelper::unregister_backing(int device, int id) {
  return ask({.body = {.verb = Verb::kUnregister, .value = id}, .descriptors = {device, -1}});
}

int MountHelper::unmount(bool detaches) { return ask({.body = {.verb = Verb::kUnmount, .value = detaches ? 1 : 0}}); }

int MountHelper::ask(Message request) {
  int result = 0;
  {
    MutexLock lock(mutex_);
    result = exchange(request);
  }
  if ((result == -EPIPE || result == -ECONNRESET) && !is_lost_.exchange(true) && lost_) lost_();
  return result;
}

int MountHelper::exchange(Message& request) {
  request.body.number = ++last_number_;
  if (request.send(socket_.get())) {
    for (Message answer; answer.receive(socket_.get());) {
      if (answer.body.number == request.body.number) return answer.body.value;
    }
  }
  return errno == EAGAIN ? -ETIMEDOUT : -errno;
}

}  // namespace litefs
