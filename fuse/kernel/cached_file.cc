#include "fuse/kernel/cached_file.h"

#include <utility>

namespace litefs {
namespace {

class CachedFile final : public File {
 public:
  // `held`: null for an index whose descriptor is looked up at each call.
  CachedFile(std::shared_ptr<PageCache> cache, std::unique_ptr<File> real, PageCache::Handle held, bool is_index,
             PageCache::Wait wait)
      : cache_(std::move(cache)), real_(std::move(real)), held_(std::move(held)), is_index_(is_index), wait_(wait) {}

  Result<size_t> read_at(uint64_t offset_bytes, MutableByteView out) override {
    // The kernel writes a database's pages at once.
    if (!is_index_) return real_->read_at(offset_bytes, out);
    const FileInfo real = TRY(real_->info());
    // The real file is truncated first, and the cache keeps the old index until the kernel has the answer.
    const PageCache::Handle cached = real.size_bytes < offset_bytes + out.size() ? nullptr : descriptor(real);
    return cached ? cache_->read(cached, offset_bytes, out) : real_->read_at(offset_bytes, out);
  }
  Status write_at(uint64_t offset_bytes, ByteView data) override {
    const PageCache::Handle cached = descriptor(TRY(real_->info()));
    return cached ? cache_->write(cached, offset_bytes, data, wait_) : real_->write_at(offset_bytes, data);
  }
  Status truncate(uint64_t size_bytes) override {
    const PageCache::Handle cached = descriptor(TRY(real_->info()));
    return cached ? cache_->truncate(cached, size_bytes, wait_) : real_->truncate(size_bytes);
  }
  // The kernel does not keep the size of an index.
  Status allocate(uint64_t offset_bytes, uint64_t size_bytes) override {
    return is_index_ ? real_->allocate(offset_bytes, size_bytes) : unsupported();
  }
  Status clone_from(File& /*source*/) override { return unsupported(); }
  Result<std::unique_ptr<Mapping>> map(uint64_t /*offset_bytes*/, size_t /*size*/, bool /*writable*/) override {
    return unsupported();
  }

  Status sync() override { return real_->sync(); }
  Result<FileInfo> info() override { return real_->info(); }
  Status try_lock(uint64_t start, uint64_t length, LockKind kind) override {
    return real_->try_lock(start, length, kind);
  }
  Status check_no_writers() override { return real_->check_no_writers(); }
  int fd() const override { return real_->fd(); }
  const std::string& path() const override { return real_->path(); }

 private:
  PageCache::Handle descriptor(const FileInfo& real) const {
    return held_ ? held_ : cache_->find({real.device, real.inode});
  }
  Error unsupported() const { return {ErrorCode::kUnsupported, path() + " is in the cache of the mount"}; }

  const std::shared_ptr<PageCache> cache_;
  const std::unique_ptr<File> real_;
  const PageCache::Handle held_;
  const bool is_index_;
  const PageCache::Wait wait_;
};

}  // namespace

std::unique_ptr<File> cached_index(std::shared_ptr<PageCache> cache, std::unique_ptr<File> real, PageCache::Wait wait) {
  return std::make_unique<CachedFile>(std::move(cache), std::move(real), nullptr, true, wait);
}

Result<std::unique_ptr<File>> written_through(std::shared_ptr<PageCache> cache, const std::string& name,
                                              std::unique_ptr<File> real) {
  const FileInfo info = TRY(real->info());
  PageCache::Handle held = TRY(cache->open(name, {info.device, info.inode}));
  const bool is_index = FileName::parse(name).kind == FileKind::kShm;
  return std::unique_ptr<File>(std::make_unique<CachedFile>(std::move(cache), std::move(real), std::move(held),
                                                            is_index, PageCache::Wait::kUntilAnswered));
}

}  // namespace litefs
