#include "env/fork_guard.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>

#include "env/file.h"
#include "env/owned_descriptor.h"

namespace litefs {

Result<std::unique_ptr<ForkGuard>> ForkGuard::create() {
  const size_t size = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  void* page = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED) return errno_error(errno, "map a page that a fork wipes");
  auto* byte = static_cast<volatile unsigned char*>(page);
  std::unique_ptr<ForkGuard> guard(new ForkGuard(byte));
  if (madvise(page, size, MADV_WIPEONFORK) == 0) {
    *byte = 1;
  } else {
    guard->process_ = getpid();
    guard->generation_ = fork_generation();
  }
  return guard;
}

// A descendant may get the id of a process that has ended. Its generation differs then.
bool ForkGuard::is_other_process() const { return process_ != getpid() || generation_ != fork_generation(); }

ForkGuard::~ForkGuard() { munmap(const_cast<unsigned char*>(page_), static_cast<size_t>(sysconf(_SC_PAGESIZE))); }

}  // namespace litefs
