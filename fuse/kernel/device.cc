#include "fuse/kernel/device.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "base/check.h"
#include "env/capabilities.h"
#include "env/file.h"
#include "fuse/kernel/protocol.h"

namespace litefs {

namespace {

constexpr const char* kDevicePath = "/dev/fuse";

std::string kernel_release() {
  utsname name;
  return uname(&name) == 0 ? name.release : "of unknown release";
}

// The device may be root's alone, and a node that has become its user is still starting.
int open_fuse_device() {
  const RaisedCapability any_file(CAP_DAC_OVERRIDE);
  return ::open(kDevicePath, O_RDWR | O_CLOEXEC);
}

Error device_error(int error) {
  switch (error) {
    case ENOENT:
      return Error(ErrorCode::kUnavailable,
                   "there is no /dev/fuse: load the kernel's fuse module, or give the device to the "
                   "container");
    case ENODEV:
    case ENXIO: return Error(ErrorCode::kUnavailable, "/dev/fuse is there, but this kernel has no FUSE");
    case EACCES:
    case EPERM:
      return Error(
          ErrorCode::kUnavailable,
          "no permission to open /dev/fuse: give it mode 0666, run as root, or allow the container the device");
    default: return errno_error(error, "opening /dev/fuse");
  }
}

// A short read cannot happen: the kernel gives whole requests. What is shorter than its header is
// no request.
template <class T>
bool load(ByteView bytes, size_t offset, T* out) {
  if (bytes.size() < offset + sizeof(T)) return false;
  std::memcpy(out, bytes.data() + offset, sizeof(T));
  return true;
}

ssize_t read_request(int fd, void* buffer, size_t size, void*) { return ::read(fd, buffer, size); }

}  // namespace

Status require_passthrough(ByteView init_request, const std::string& kernel_release) {
  fuse_in_header header;
  if (!load(init_request, 0, &header) || header.opcode != FUSE_INIT) {
    return Error(ErrorCode::kUnavailable, "the kernel's first FUSE request is not INIT");
  }
  // Kernels before 5.17 send a fuse_init_in without flags2.
  ByteView body = init_request.subspan(sizeof header);
  uint32_t flags = 0;
  uint32_t flags2 = 0;
  if (load(body, offsetof(fuse_init_in, flags), &flags) && (flags & kInitExtended) &&
      load(body, offsetof(fuse_init_in, flags2), &flags2) && (flags2 & kInitPassthrough)) {
    return {};
  }
  return Error(ErrorCode::kUnavailable,
               "this kernel (" + kernel_release +
                   ") has no FUSE passthrough, which needs Linux 6.9 or newer with CONFIG_FUSE_PASSTHROUGH");
}

bool notes_passed_growth(ByteView init_request) {
  uint32_t minor = 0;
  return load(init_request, sizeof(fuse_in_header) + offsetof(fuse_init_in, minor), &minor) &&
         minor >= kInitMinorNotesGrowth;
}

Result<std::unique_ptr<Device>> Device::open(const fuse_lowlevel_ops& operations, bool debug) {
  Descriptor fd(open_fuse_device());
  if (!fd.valid()) return device_error(errno);

  std::unique_ptr<Device> device(new Device(fd.get()));
  char program[] = "litefs", debug_flag[] = "-d";
  char* argv[] = {program, debug ? debug_flag : nullptr, nullptr};
  fuse_args args = FUSE_ARGS_INIT(debug ? 2 : 1, argv);
  device->session_ = fuse_session_new(&args, &operations, sizeof operations, device.get());
  fuse_opt_free_args(&args);
  fuse_custom_io io = {};
  io.read = read_request;
  io.writev = write_reply;
  const int result = device->session_ ? fuse_session_custom_io(device->session_, &io, fd.get()) : -EINVAL;
  if (result == -ENOTSUP) {
    return Error(ErrorCode::kUnavailable,
                 "this libfuse was built without -Denable-custom-io=true, which the mount needs: take a package of "
                 "litefs, or build it with --force-fallback-for=fuse3");
  }
  if (result != 0) return Error(ErrorCode::kUnavailable, "libfuse cannot make a session");
  fd.release();
  return device;
}

Device::~Device() {
  if (session_) fuse_session_destroy(session_);
}

Status Device::handshake(Deadline deadline, const Wishes& wishes) {
  keeps_set_id_ = wishes.keeps_set_id;
  auto left = std::chrono::duration_cast<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  pollfd wait = {fd_, POLLIN, 0};
  int ready = poll(&wait, 1, static_cast<int>(std::max<int64_t>(left.count(), 0)));
  if (ready < 0) return errno_error(errno, "waiting for the kernel's INIT");
  if (ready == 0) return Error(ErrorCode::kTimedOut, "the kernel sends no INIT to the mount");

  Bytes buffer(kRequestBytesMax);
  ssize_t size = read(buffer);
  if (size < 0) return errno_error(static_cast<int>(-size), "reading the kernel's INIT");
  MutableByteView request(buffer.data(), static_cast<size_t>(size));
  offers_passthrough_ = require_passthrough(request, kernel_release());
  takes_passthrough_ = wishes.passthrough && offers_passthrough_.ok();
  notes_passed_growth_ = litefs::notes_passed_growth(request);
  fuse_in_header header;
  if (!load(request, 0, &header) || header.opcode != FUSE_INIT) return offers_passthrough_;  // which says so
  init_unique_ = header.unique;
  process(request);
  init_unique_ = 0;
  if (!init_accepted_ || fuse_session_exited(session_)) {
    return Error(ErrorCode::kUnavailable, "libfuse and this kernel do not agree on a protocol");
  }
  return {};
}

ssize_t Device::write_reply(int fd, iovec* iov, int count, void* userdata) {
  Device* self = static_cast<Device*>(userdata);
  if (self->init_unique_ != 0) {
    fuse_out_header header;
    std::memcpy(&header, iov[0].iov_base, sizeof header);
    if (header.unique == self->init_unique_ && header.error == 0 && count == 2 && iov[1].iov_len == sizeof(InitReply)) {
      InitReply* reply = static_cast<InitReply*>(iov[1].iov_base);
      if (self->keeps_set_id_) reply->flags |= kInitHandlesSetId;
      if (self->takes_passthrough_) {
        reply->minor = kInitMinor;
        reply->flags |= kInitExtended;
        reply->flags2 |= kInitPassthrough;
        reply->max_stack_depth = kMaxStackDepth;
      }
      self->init_accepted_ = true;
    }
  }
  return writev(fd, iov, count);
}

ssize_t Device::read(MutableByteView buffer) {
  ssize_t n = ::read(fd_, buffer.data(), buffer.size());
  return n < 0 ? -errno : n;
}

bool Device::has_request() const {
  pollfd device = {fd_, POLLIN, 0};
  return poll(&device, 1, 0) > 0;
}

void Device::process(MutableByteView request) {
  fuse_buf buf = {};
  buf.mem = request.data();
  buf.size = request.size();
  fuse_session_process_buf(session_, &buf);
}

int Device::register_backing(int fd) {
  if (PrivilegedCalls* helper = helper_) return helper->register_backing(fd_, fd);
  BackingMap map = {fd, 0, 0};
  int id = ioctl(fd_, kBackingOpen, &map);
  return id < 0 ? -errno : id;
}

void Device::unregister_backing(int id) {
  uint32_t argument = static_cast<uint32_t>(id);
  // Nothing to be done about a failure: the connection has ended, and its ids with it.
  PrivilegedCalls* helper = helper_;
  (void)(helper ? helper->unregister_backing(fd_, id) : ioctl(fd_, kBackingClose, &argument));
}

Result<Descriptor> Device::clone() const {
  Descriptor fd(open_fuse_device());
  if (!fd.valid()) return device_error(errno);
  uint32_t connection = static_cast<uint32_t>(fd_);
  if (ioctl(fd.get(), kDeviceClone, &connection) != 0) {
    return errno_error(errno, "opening the mount's connection once more");
  }
  return fd;
}

void Device::expect_end() { fuse_session_exit(session_); }

Status Device::replace(const Descriptor& other) {
  return dup3(other.get(), fd_, O_CLOEXEC) == fd_ ? Status() : errno_error(errno, "replacing the FUSE device");
}

// The number stays taken, so that a late reply is written to no other file.
void Device::hang_up() { static_cast<void>(replace(Descriptor(::open("/dev/null", O_RDWR | O_CLOEXEC))).ok()); }

}  // namespace litefs
