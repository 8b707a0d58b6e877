// A value for each descriptor, all zero at first. It takes memory only for the ranges of descriptors that are used, and
// takes it from the kernel, because the host's allocator may be locked or not ready.
// Thread rule: any thread, also after fork() and in a signal handler.
#pragma once

#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>

namespace litefs {

template <class Value>
class DescriptorTable {
 public:
  // Null: make() has never been called for this descriptor or its neighbours.
  Value* find(int fd) {
    Value* const chunk = fits(fd) ? chunks_[fd / kChunkValues].load(std::memory_order_acquire) : nullptr;
    return chunk ? chunk + fd % kChunkValues : nullptr;
  }

  // Null: there is no memory, or the descriptor is beyond the table.
  Value* make(int fd) {
    if (Value* const value = find(fd); value || !fits(fd)) return value;
    constexpr size_t kBytes = kChunkValues * sizeof(Value);
    const long address =
        syscall(SYS_mmap, nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0L);
    if (address == -1) return nullptr;
    auto* const chunk = reinterpret_cast<Value*>(address);  // NOLINT(performance-no-int-to-ptr): the kernel's answer
    Value* none = nullptr;
    if (!chunks_[fd / kChunkValues].compare_exchange_strong(none, chunk)) syscall(SYS_munmap, chunk, kBytes);
    return find(fd);
  }

 private:
  static constexpr int kChunkValues = 512;
  static constexpr int kChunks = 8192;

  static bool fits(int fd) { return fd >= 0 && fd / kChunkValues < kChunks; }

  std::atomic<Value*> chunks_[kChunks] = {};
};

}  // namespace litefs
