// Files of a mount without passthrough as its applications see them: each wraps the real file, and goes through the
// kernel's cache (page_cache.h) where the two differ. They cannot be mapped. Thread rule: as File.
#pragma once

#include <memory>
#include <string>

#include "env/file.h"
#include "fuse/kernel/page_cache.h"

namespace litefs {

// A -shm, for short looks and small changes: the cached one while somebody has it open, else the real one. Opens
// nothing, so a serving thread may use it if its writes `wait` until a deadline.
std::unique_ptr<File> cached_index(std::shared_ptr<PageCache> cache, std::unique_ptr<File> real, PageCache::Wait wait);

// A database or its -shm, for the node as the WAL's writer. It opens the file `name` through the mount, and its writes
// wait until they are answered.
Result<std::unique_ptr<File>> written_through(std::shared_ptr<PageCache> cache, const std::string& name,
                                              std::unique_ptr<File> real);

}  // namespace litefs
