#include "fuse/kernel/io_mode_policy.h"

#include <unistd.h>

#include <array>

#include "fuse/kernel/open_flags.h"
#include "sqlite/header.h"

namespace litefs {

namespace {

IoMode mode_for(FileKind kind, int fd) {
  switch (kind) {
    case FileKind::kWal:
    case FileKind::kShm: return IoMode::kPassthrough;
    case FileKind::kJournal:
    case FileKind::kSuperJournal: return IoMode::kDirect;
    case FileKind::kDatabase: break;
  }
  std::array<uint8_t, kDatabaseHeaderBytes> bytes;
  if (pread(fd, bytes.data(), bytes.size(), 0) != static_cast<ssize_t>(bytes.size())) {
    return IoMode::kCached;
  }
  Result<DatabaseHeader> header = DatabaseHeader::parse(bytes);
  return header && header.value().is_wal() ? IoMode::kPassthrough : IoMode::kCached;
}

class PassthroughPolicy final : public IoModePolicy {
 public:
  IoMode mode_of_database_file(const FirstOpen& open) const override {
    return open.begun_by_sqlite || open.may_be_unseen ? IoMode::kPassthrough : mode_for(open.kind, open.fd);
  }
  IoMode mode_of_ordinary_file(bool undecided) const override {
    return undecided ? IoMode::kCached : IoMode::kPassthrough;
  }
};

class CachedPolicy final : public IoModePolicy {
 public:
  IoMode mode_of_database_file(const FirstOpen& open) const override {
    if (open.kind != FileKind::kDatabase) return open.kind == FileKind::kShm ? IoMode::kCached : IoMode::kDirect;
    const bool would_pass = open.begun_by_sqlite || mode_for(open.kind, open.fd) == IoMode::kPassthrough;
    return would_pass ? IoMode::kUnhooked : IoMode::kCached;
  }
  IoMode mode_of_ordinary_file(bool /*undecided*/) const override { return IoMode::kCached; }
};

}  // namespace

// In WAL mode one that also reads may be an old SQLite, which would be slow; in rollback modes it was so before.
bool writes_past_sqlite(const BackingFile& file, FileKind kind, int flags) {
  if (kind != FileKind::kDatabase || !file.is_unseen()) return false;
  return only_writes(flags) ||
         (writes(flags) && !opens_as_sqlite(flags) && mode_for(kind, file.fd()) == IoMode::kCached);
}

std::unique_ptr<IoModePolicy> cached_policy() { return std::make_unique<CachedPolicy>(); }

std::unique_ptr<IoModePolicy> passthrough_policy() { return std::make_unique<PassthroughPolicy>(); }

}  // namespace litefs
