// Brings the hooks into a SQLite that a program has loaded with RTLD_DEEPBIND, as PHP loads its extensions. Such a
// library binds to the C library before it looks at a preloaded one.
//
// Only the calls that the hooks replace are bound anew, and only in SQLite. Thread rule: any thread.
#pragma once

namespace litefs {

// `module`: what dlopen() has just answered.
void rebind_sqlite(void* module);

}  // namespace litefs
