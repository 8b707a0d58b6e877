// Debian's static libuv, zstd and jansson are compiled for programs: on x86-64 they expect libc's variables within
// their own file, which a shared object cannot give them. So `.ci/packaging/compile` renames those references to these
// copies.
#include <netinet/in.h>
#include <unistd.h>

#include <cstdio>

extern "C" {
FILE* litefs_copy_of_stdin = stdin;
FILE* litefs_copy_of_stderr = stderr;
in6_addr litefs_copy_of_in6addr_any = IN6ADDR_ANY_INIT;
// Only for uv_spawn() and uv_os_environ(), which we do not call.
char** litefs_copy_of_environ = environ;
}
