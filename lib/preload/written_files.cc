#include "preload/written_files.h"

#include <atomic>
#include <cstdlib>

#include "preload/node_link.h"
#include "preload/node_place.h"
#include "preload/seccomp_depth.h"
#include "preload/system.h"

namespace litefs {
namespace {

constexpr int64_t kToldAgainMs = 8000;
constexpr size_t kToldDirectoriesMax = 64;

char own_socket[PATH_MAX];  // empty: nothing is told
char nodes_sandbox;
// hash_of_kind() of a path, plus the number of the period of kToldAgainMs in which it was told.
std::atomic<uint64_t> told_directories[kToldDirectoriesMax];

// FNV-1a, of the path without the stem of its last name. So a log does not hide the other files of its directory.
uint64_t hash_of_kind(const char* path) {
  const char* const slash = strrchr(path, '/');
  const char* const name = slash != nullptr ? slash + 1 : path;
  const char* const extension = strrchr(name, '.');
  uint64_t hash = 0xcbf29ce484222325;
  for (const char* at = path; *at != '\0'; ++at) {
    if (at < name || (extension != nullptr && at >= extension))
      hash = (hash ^ static_cast<uint8_t>(*at)) * 0x100000001b3;
  }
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
  const char* const sandbox = getenv(kReportWritesVariable);  // NOLINT(concurrency-mt-unsafe): before main()
  if (sandbox == nullptr) return;
  nodes_sandbox = sandbox[0];
  if (PathText socket; find_own_socket(socket)) memcpy(own_socket, socket.text(), socket.size() + 1);
}

void report_write(const char* path) {
  if (own_socket[0] == '\0' || strncmp(path, "/dev/", 5) == 0 || strncmp(path, "/proc/", 6) == 0) return;
  const KeptErrno kept;
  const uint64_t hash = hash_of_kind(path), mark = hash + static_cast<uint64_t>(boottime_ms() / kToldAgainMs);
  if (told_directories[hash % kToldDirectoriesMax].exchange(mark, std::memory_order_relaxed) == mark) return;
  // A filter that the node does not have may kill the process for making a socket.
  if (seccomp_depth() == nodes_sandbox) tell_of(path);
}

}  // namespace litefs
