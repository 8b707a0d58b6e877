// A process that keeps CAP_SYS_ADMIN for a node that gives it up (lib/tools/daemon/privileges.h).
//
// The kernel wants that capability for each file that is passed through, and for unmounting. It is nearly as good as
// root, so the process that talks to the network must not have it. The helper takes three requests on a private socket:
// register a backing file, unregister one, and unmount the mounts that it was told of at its start.
//
// It has no other capability, and between requests no descriptor of the mount, so a killed node's mount dies as usual.
// It has its own session, takes no signal, and ends with the node.
//
// Thread rule: any thread that has the process's own descriptors.
#pragma once

#include <sys/types.h>

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "base/result.h"
#include "env/child_process.h"
#include "env/descriptor.h"
#include "fuse/kernel/device.h"

namespace litefs {

class MountHelper final : public PrivilegedCalls {
 public:
  // `path` as canonical_mount_point() gives it. `devices`: of the mounts there that it may unmount, or 0.
  // `lost` is called once, by the first request that finds the process gone.
  static Result<std::unique_ptr<MountHelper>> start(const std::string& path, const std::array<dev_t, 2>& devices,
                                                    std::function<void()> lost);
  ~MountHelper() override { process_.kill(); }
  MountHelper(const MountHelper&) = delete;
  MountHelper& operator=(const MountHelper&) = delete;

  int register_backing(int device, int file) override;
  int unregister_backing(int device, int id) override;
  int unmount(bool detaches) override;

 private:
  enum class Verb : uint32_t { kRegister, kUnregister, kUnmount };
  struct Message;
  class Process;

  MountHelper(Descriptor socket, ChildProcess process, std::function<void()> lost)
      : socket_(std::move(socket)), process_(std::move(process)), lost_(std::move(lost)) {}
  int ask(Message request);
  int exchange(Message& request) REQUIRES(mutex_);

  const Descriptor socket_;
  const ChildProcess process_;
  const std::function<void()> lost_;
  std::atomic<bool> is_lost_{false};
  Mutex mutex_;  // a leaf; held for a request, which waits for nothing of the node
  uint32_t last_number_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
