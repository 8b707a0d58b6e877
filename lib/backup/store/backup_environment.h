// The outside world, as the parts of the backup get it. All of it outlives them. Thread rule: plain values.
#pragma once

#include <string>

#include "base/log.h"
#include "config/values.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/runtime.h"

namespace litefs {

struct BackupEnvironment {
  FileSystem& files;
  Clock& clock;
  Random& random;
  Runtime& runtime;
  Log log;
  // For files that are unlinked as soon as they are made. They hold pages in the clear. It is made when it is needed.
  std::string scratch_dir;
  VariableLookup variable{};  // for AWS's variables; empty: the process's environment
};

}  // namespace litefs
