// `litefs migrate`: all databases of a LiteFS data directory come in, or go into a new one.
//
// They come in one by one, each checked and whole or not at all: by `litefs import` where the node runs, else as files
// in DATA/db, which the next start of the primary records. One that is there already with the same content is left
// alone, so that the command can be run again after anything; one with other content, too, and that is an error. LiteFS
// must not run on the directory, which is never changed. Thread rule: the main thread.
#pragma once

#include <chrono>
#include <ostream>
#include <string>

#include "env/file.h"
#include "operations/context.h"

namespace litefs {

struct MigrateRequest {
  std::string directory;  // LiteFS's data directory
  std::chrono::milliseconds wait{30'000};
  std::ostream& out;  // a line for each database that is done
};

// Both answer the last line. An error: not all are there, and why.
Result<std::string> migrate_from_litefs(FileSystem& files, const MigrateRequest& request, OperationContext& context);
// Makes `directory`, which must not exist, as LiteFS 0.5 takes it over, of the databases as they are now: all or none
// of those that can be there. kUnsupported: others lie in directories, which it names when the rest is done.
Result<std::string> migrate_to_litefs(FileSystem& files, const MigrateRequest& request, OperationContext& context);

}  // namespace litefs
