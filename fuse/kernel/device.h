// The kernel's FUSE device and the libfuse session on it.
//
// libfuse 3.14 knows no passthrough. So the INIT reply is patched on its way out (FUSE_PASSTHROUGH,
// max_stack_depth), replies to OPEN and CREATE are written in full (open_replies.h), and real
// files are registered here. Everything else of the protocol is libfuse's.
//
// The descriptor of the device must be in no descriptor table but that of the threads that serve.
// When the process is killed it closes with the last of them, which nothing can keep waiting in the
// kernel, and with it every request that they have read is answered: so whoever waits for such a
// request is freed, our own other threads first (docs/internals/fuse.md section 8).
//
// Thread rule: handshake() before any other thread uses the device; the rest from any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "env/descriptor.h"
#include "fuse/kernel/quiet_thread.h"

struct fuse_lowlevel_ops;
struct fuse_session;
struct iovec;

namespace litefs {

// kUnavailable, naming the release and what is needed, unless this INIT request (fuse_in_header and
// fuse_init_in) offers passthrough.
Status require_passthrough(ByteView init_request, const std::string& kernel_release);

// Whether the kernel that sends this INIT request takes note of a file's growth by writes that it passes through. Those
// before 6.12 may not: what they know of the file's size may be old.
bool notes_passed_growth(ByteView init_request);

// The calls of a standing mount that need CAP_SYS_ADMIN, made for a process that lacks it. Each answers what the system
// call does, or -errno. `device` is the descriptor of /dev/fuse.
class PrivilegedCalls {
 public:
  virtual ~PrivilegedCalls() = default;
  virtual int register_backing(int device, int file) = 0;
  virtual int unregister_backing(int device, int id) = 0;
  virtual int unmount(bool detaches) = 0;
};

class Device {
 public:
  // Handlers get the device from fuse_req_userdata(). kUnavailable when there is no device or no
  // permission. `debug`: libfuse describes each request and reply on standard error.
  static Result<std::unique_ptr<Device>> open(const fuse_lowlevel_ops& operations, bool debug = false);
  // Closes the device, which ends the connection.
  ~Device();
  Device(const Device&) = delete;
  Device& operator=(const Device&) = delete;

  int fd() const { return fd_; }
  bool notes_passed_growth() const { return notes_passed_growth_; }
  // What the handlers work on. It is set before any thread serves requests.
  void set_user(void* user) { user_ = user; }
  void* user() const { return user_; }

  // Before the handshake: uses a device that another program has mounted.
  Status replace(const Descriptor& other);

  // Receives and answers the kernel's INIT, which comes as soon as the device is mounted.
  struct Wishes {
    bool passthrough = true;    // if the kernel offers it
    bool keeps_set_id = false;  // a write need not clear a file's set-id bits, as nobody but root can make one
  };
  Status handshake(Deadline deadline, const Wishes& wishes);
  // After the handshake. An error says why not.
  const Status& offers_passthrough() const { return offers_passthrough_; }

  // One request into `buffer`, of at least kRequestBytesMax; waits for one to come. The size, or
  // -errno.
  static constexpr size_t kRequestBytesMax = (1u << 20) + 8192;
  ssize_t read(MutableByteView buffer);
  // Whether read() would not wait now.
  bool has_request() const;
  // Has a request served by the session's handlers.
  void process(MutableByteView request);

  // Registers a real file, so that OPEN replies can name it: its id (> 0), or -errno. The
  // descriptor may be closed afterwards; files that are open through an id go on when it is taken
  // back.
  int register_backing(int fd);
  void unregister_backing(int id);
  // From here on those two are done by `helper`, which outlives their last call.
  void use_helper(PrivilegedCalls* helper) { helper_ = helper; }

  // Another descriptor of the same connection. When one of them is closed the kernel answers what
  // was read through it; the connection ends with the last one.
  Result<Descriptor> clone() const;

  // From here on libfuse says nothing about replies that the kernel no longer takes.
  void expect_end();
  // Closes the device. That ends the connection once no thread reads the device and its clones are closed.
  void hang_up();

 private:
  explicit Device(int fd) : fd_(fd) {}
  static ssize_t write_reply(int fd, iovec* iov, int count, void* userdata);

  int fd_;  // the session's, which closes it
  void* user_ = nullptr;
  std::atomic<PrivilegedCalls*> helper_{nullptr};
  fuse_session* session_ = nullptr;
  uint64_t init_unique_ = 0;  // the INIT request whose reply is still to be written; 0: none
  bool init_accepted_ = false;
  bool keeps_set_id_ = false;
  bool takes_passthrough_ = false;
  Status offers_passthrough_;
  bool notes_passed_growth_ = false;
};

}  // namespace litefs
