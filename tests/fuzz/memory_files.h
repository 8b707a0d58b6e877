// A small disk in memory, with one directory. Files are sparse, and a write beyond kFileBytesMax finds the disk full.
// An allocation beyond it aborts: it would take real room for a number that no input of a fuzzer can justify.
//
// Thread rule: one thread.
#pragma once

#include <sys/mman.h>

#include <map>

#include "env/file.h"

namespace litefs::fuzz {

inline constexpr size_t kFileBytesMax = size_t{32} << 20;

// Its bytes never move, so it can be mapped.
struct Content {
  Content()
      : data(static_cast<uint8_t*>(mmap(nullptr, kFileBytesMax, PROT_READ | PROT_WRITE,
                                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0))) {}
  Content(const Content&) = delete;
  Content& operator=(const Content&) = delete;
  ~Content() { munmap(data, kFileBytesMax); }

  uint8_t* data;
  size_t size = 0;
};

class MemoryMapping final : public Mapping {
 public:
  MemoryMapping(std::shared_ptr<Content> content, size_t offset, size_t size)
      : content_(std::move(content)), offset_(offset), size_(size) {}
  uint8_t* data() override { return content_->data + offset_; }
  size_t size() const override { return size_; }
  Status sync() override { return {}; }

 private:
  std::shared_ptr<Content> content_;
  size_t offset_;
  size_t size_;
};

class MemoryFile final : public File {
 public:
  MemoryFile(std::string path, std::shared_ptr<Content> content)
      : path_(std::move(path)), content_(std::move(content)) {}

  Result<size_t> read_at(uint64_t offset_bytes, MutableByteView out) override {
    if (offset_bytes >= content_->size || out.empty()) return size_t{0};
    const size_t size = std::min<size_t>(out.size(), content_->size - offset_bytes);
    std::memcpy(out.data(), content_->data + offset_bytes, size);
    return size;
  }
  Status write_at(uint64_t offset_bytes, ByteView data) override {
    if (data.empty()) return {};
    if (offset_bytes > kFileBytesMax || data.size() > kFileBytesMax - offset_bytes) return full();
    std::memcpy(content_->data + offset_bytes, data.data(), data.size());
    content_->size = std::max<size_t>(content_->size, offset_bytes + data.size());
    return {};
  }
  Status truncate(uint64_t size_bytes) override {
    if (size_bytes > kFileBytesMax) return full();
    if (size_bytes < content_->size) std::memset(content_->data + size_bytes, 0, content_->size - size_bytes);
    content_->size = size_bytes;
    return {};
  }
  Status allocate(uint64_t offset_bytes, uint64_t size_bytes) override {
    LITEFS_CHECK_OP(offset_bytes + size_bytes, <=, kFileBytesMax);
    content_->size = std::max<size_t>(content_->size, offset_bytes + size_bytes);
    return {};
  }
  Result<std::unique_ptr<Mapping>> map(uint64_t offset_bytes, size_t size, bool) override {
    LITEFS_CHECK_OP(offset_bytes + size, <=, content_->size);
    return std::unique_ptr<Mapping>(std::make_unique<MemoryMapping>(content_, offset_bytes, size));
  }
  Result<FileInfo> info() override { return FileInfo{.size_bytes = content_->size, .links = 1}; }
  Status clone_from(File&) override { return Error(ErrorCode::kUnsupported, "a file in memory has no blocks"); }
  Status sync() override { return {}; }
  Status try_lock(uint64_t, uint64_t, LockKind) override { return {}; }
  Status check_no_writers() override { return {}; }
  int fd() const override { return -1; }
  const std::string& path() const override { return path_; }

 private:
  static Error full() { return {ErrorCode::kNoSpace, "the disk is full"}; }

  std::string path_;
  std::shared_ptr<Content> content_;
};

class MemoryFiles final : public FileSystem {
 public:
  // Makes a file with these bytes.
  std::unique_ptr<File> put(const std::string& path, ByteView bytes) {
    contents_.erase(path);
    std::unique_ptr<File> file = open(path, OpenMode::kCreate).value();
    file->write_at(0, bytes).value();
    return file;
  }
  Bytes get(const std::string& path) const {
    const Content& content = *contents_.at(path);
    return {content.data, content.data + content.size};
  }

  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
    if (!contents_.contains(path)) {
      if (mode == OpenMode::kReadOnly || mode == OpenMode::kReadWrite) return missing(path);
      contents_[path] = std::make_shared<Content>();
    }
    return std::unique_ptr<File>(std::make_unique<MemoryFile>(path, contents_[path]));
  }
  Result<FileInfo> info(const std::string& path) override { return TRY(open(path, OpenMode::kReadOnly))->info(); }
  Status remove(const std::string& path) override { return contents_.erase(path) != 0 ? Status() : missing(path); }
  Status rename(const std::string& from, const std::string& to) override {
    if (!contents_.contains(from)) return missing(from);
    contents_[to] = contents_[from];
    return remove(from);
  }
  Result<std::vector<std::string>> list(const std::string&) override {
    std::vector<std::string> names;
    names.reserve(contents_.size());
    for (const auto& [path, content] : contents_) names.push_back(path.substr(path.rfind('/') + 1));
    return names;
  }
  Status set_owner(const std::string&, uint32_t, uint32_t, uint32_t) override { return {}; }
  Status make_directories(const std::string&) override { return {}; }
  Status sync_directory(const std::string&) override { return {}; }

 private:
  static Error missing(const std::string& path) { return {ErrorCode::kNotFound, "there is no " + path}; }

  std::map<std::string, std::shared_ptr<Content>> contents_;
};

}  // namespace litefs::fuzz
