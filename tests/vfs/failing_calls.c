/* For a program of host_test.py: takes the place of functions of the C library, and fails one call of them. */
#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <string.h>

/* The call that takes this from 1 to 0 fails. */
static atomic_int calls_left;
static const char* only_call; /* if it is set, no other function counts */
static const char* _Atomic failed_call;
static atomic_int all_fail; /* while it is set, every call that counts fails */

static int fails(const char* name) {
  if (only_call && strcmp(name, only_call) != 0) return 0;
  if (!all_fail && atomic_fetch_sub(&calls_left, 1) != 1) return 0;
  failed_call = name;
  return 1;
}

/* All of them take up to six integers or pointers. */
#define FAILING(name, failure, error)                                                 \
  long failing_##name(long a, long b, long c, long d, long e, long f) __asm__(#name); \
  long failing_##name(long a, long b, long c, long d, long e, long f) {               \
    if (fails(#name)) return errno = (error), failure;                                \
    return ((long (*)(long, ...))dlsym(RTLD_NEXT, #name))(a, b, c, d, e, f);          \
  }

FAILING(pthread_create, EAGAIN, EAGAIN)
FAILING(mmap64, -1, ENOMEM)
FAILING(eventfd, -1, EMFILE)
FAILING(epoll_create1, -1, EMFILE)
FAILING(inotify_init1, -1, EMFILE)
FAILING(socket, -1, EMFILE)
FAILING(socketpair, -1, EMFILE)
FAILING(bind, -1, EACCES)
FAILING(listen, -1, EADDRINUSE)
FAILING(open64, -1, EMFILE)
FAILING(openat64, -1, EMFILE)
FAILING(mkdir, -1, ENOSPC)
FAILING(mkdirat, -1, ENOSPC)
FAILING(pread64, -1, EIO)
FAILING(pwrite64, -1, ENOSPC)
FAILING(ftruncate64, -1, EIO)
FAILING(fsync, -1, EIO)
FAILING(fdatasync, -1, EIO)
FAILING(rename, -1, EIO)
FAILING(renameat, -1, EIO)
FAILING(unlink, -1, EIO)
FAILING(unlinkat, -1, EIO)
