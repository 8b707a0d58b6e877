// The Linux capabilities of the calling thread: each thread has its own, and a new thread gets its creator's.
//
// Thread rule: any thread. These functions make system calls only, so a signal handler or a forked child may use them.
#pragma once

#include <linux/capability.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>

namespace litefs {

// `capability` is one of the CAP_ constants.
constexpr uint64_t capability_bit(int capability) { return uint64_t{1} << capability; }

struct Capabilities {
  uint64_t effective = 0;  // those that count now
  uint64_t permitted = 0;  // those that the thread may make effective
};

inline Capabilities thread_capabilities() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};
  if (syscall(SYS_capget, &header, sets) != 0) return {};
  return {.effective = uint64_t{sets[1].effective} << 32 | sets[0].effective,
          .permitted = uint64_t{sets[1].permitted} << 32 | sets[0].permitted};
}

// Also empties the inheritable and the ambient set, so that no program inherits any. False: errno says why not.
inline bool set_thread_capabilities(const Capabilities& wanted) {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {
      {static_cast<uint32_t>(wanted.effective), static_cast<uint32_t>(wanted.permitted), 0},
      {static_cast<uint32_t>(wanted.effective >> 32), static_cast<uint32_t>(wanted.permitted >> 32), 0}};
  return syscall(SYS_capset, &header, sets) == 0;
}

// Gives up all but these for good.
inline bool keep_thread_capabilities(uint64_t kept) {
  const Capabilities now = thread_capabilities();
  return set_thread_capabilities({.effective = now.effective & kept, .permitted = now.permitted & kept});
}

// Makes a permitted capability effective for as long as it lives. It does nothing for one that is not permitted.
class RaisedCapability {
 public:
  explicit RaisedCapability(int capability) {
    const uint64_t bit = capability_bit(capability) & before_.permitted & ~before_.effective;
    is_raised_ = bit != 0 && set_thread_capabilities({before_.effective | bit, before_.permitted});
  }
  ~RaisedCapability() {
    const int error = errno;
    if (is_raised_) set_thread_capabilities(before_);
    errno = error;
  }
  RaisedCapability(const RaisedCapability&) = delete;
  RaisedCapability& operator=(const RaisedCapability&) = delete;

 private:
  const Capabilities before_ = thread_capabilities();
  bool is_raised_ = false;
};

}  // namespace litefs
