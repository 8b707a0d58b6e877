#include "preload/written_files.h"

#include <atomic>
#include <cstdlib>

#include "preload/node_link.h"
#include "preload/node_place.h"
#include "preload/system.h"

namespace litefs {
namespace {

constexpr int64_t kToldAgainMs = 8000;
constexpr size_t kToldDirectoriesMax = 64;

char own_socket[PATH_MAX];  // empty: nothing is told
// The hash of a directory's path, and of the period of kToldAgainMs in which it was told.
std::atomic<uint64_t> told_directories[kToldDirectoriesMax];

// FNV-1a, of all before the last slash.
uint64_t hash_of_directory(const char* path) {
  const char* const end = strrchr(path, '/');
  uint64_t hash = 0xcbf29ce484222325;
  for (; end != nullptr && path != end; ++path) hash = (hash ^ static_cast<uint8_t>(*path)) * 0x100000001b3;
  return hash;
}

// Apart, so that only these calls need its stack.
__attribute__((noinline)) void tell_of(const char* path) {
  char whole[CommitRequest::kNameBytesMax];
  // The size counts the zero at the end, whose place the slash takes.
  const long start = path[0] == '/' ? 0 : syscall(SYS_getcwd, whole, sizeof whole);
  const size_t size = strlen(path) + 1;
  if (start < 0 || static_cast<size_t>(start) + size > sizeof whole) return;
  if (start != 0) whole[start - 1] = '/';
  memcpy(whole + start, path, size);
  tell_node_of_write(own_socket, whole);
}

}  // namespace

void begin_reporting_writes() {
  if (!getenv(kReportWritesVariable)) return;  // NOLINT(concurrency-mt-unsafe): before main()
  if (PathText socket; find_own_socket(socket)) memcpy(own_socket, socket.text(), socket.size() + 1);
}

void report_write(const char* path) {
  if (own_socket[0] == '\0' || strncmp(path, "/dev/", 5) == 0 || strncmp(path, "/proc/", 6) == 0) return;
  const KeptErrno kept;
  const uint64_t hash = hash_of_directory(path), mark = hash + static_cast<uint64_t>(boottime_ms() / kToldAgainMs);
  if (told_directories[hash % kToldDirectoriesMax].exchange(mark, std::memory_order_relaxed) != mark) tell_of(path);
}

}  // namespace litefs
