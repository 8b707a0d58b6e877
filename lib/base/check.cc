#include "base/check.h"

#include <cstdio>
#include <cstdlib>

namespace litefs {

void check_failed(const char* file, int line, const char* condition, const std::string& values) {
  std::fprintf(stderr, "litefs: bug at %s:%d: CHECK(%s) failed%s%s\n", file, line, condition,
               values.empty() ? "" : ": ", values.c_str());
  std::abort();
}

void check_failed(const char* file, int line, const char* condition) { check_failed(file, line, condition, ""); }

}  // namespace litefs
