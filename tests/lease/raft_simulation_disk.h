// A disk in memory with one file, whose reads and writes begin at a few offsets, as RaftFile's do.
//
// Faults: the process dies in any operation, with none, a part or all of a write done. Operations fail, and a sync that
// fails forgets what it should have written, as Linux does. A power cut keeps none, a part or all of each unsynced
// write, and may take a file whose directory was not synced. Thread rule: one thread.
#pragma once

#include <map>
#include <random>

#include "env/file.h"

namespace litefs::test {

class RaftDisk final : public FileSystem {
 public:
  struct Range {
    Bytes cached, durable;
    bool is_dirty = false;
  };

  explicit RaftDisk(uint64_t seed) : random_(seed) {}

  std::map<uint64_t, Range> ranges;
  int dies_in = 0;  // operations
  bool has_died = false;
  unsigned failing_percent = 0;
  bool skips_syncs = false;

  void wipe() {
    ranges.clear();
    exists_ = is_linked_ = false;
  }

  void cut_power() {
    if (!is_linked_ && random_() % 2) wipe();
    for (auto& [offset, range] : ranges) {
      if (std::exchange(range.is_dirty, false) && !skips_syncs) overwrite(range.durable, torn(range.cached));
      range.cached = range.durable;
    }
  }

  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
    if (mode == OpenMode::kCreate) {
      TRY(operate());
      exists_ = true;
    }
    if (!exists_) return Error(ErrorCode::kNotFound, path);
    return std::unique_ptr<File>(std::make_unique<Open>(*this));
  }
  Status sync_directory(const std::string&) override {
    TRY(operate());
    is_linked_ = exists_;
    return {};
  }
  Result<FileInfo> info(const std::string&) override { return unused(); }
  Status remove(const std::string&) override { return unused(); }
  Status rename(const std::string&, const std::string&) override { return unused(); }
  Status set_owner(const std::string&, uint32_t, uint32_t, uint32_t) override { return unused(); }
  Status make_directories(const std::string&) override { return unused(); }
  Result<std::vector<std::string>> list(const std::string&) override { return unused(); }

 private:
  struct Open final : File {
    explicit Open(RaftDisk& of) : disk(of) {}

    Result<size_t> read_at(uint64_t offset, MutableByteView out) override {
      const Bytes& bytes = disk.ranges[offset].cached;
      const size_t size = std::min(bytes.size(), out.size());
      std::copy_n(bytes.begin(), size, out.begin());
      return size;
    }
    Status write_at(uint64_t offset, ByteView data) override {
      if (disk.has_died) return disk.operate();
      const Status status = disk.operate();
      overwrite(disk.ranges[offset].cached, status.ok() ? data : disk.torn(data));
      disk.ranges[offset].is_dirty = true;
      return status;
    }
    Status sync() override {
      const Status status = disk.operate();
      if (disk.has_died || disk.skips_syncs) return status;
      for (auto& [offset, range] : disk.ranges) {
        if (!std::exchange(range.is_dirty, false)) continue;
        overwrite(range.durable, status.ok() ? ByteView(range.cached) : disk.torn(range.cached));
      }
      return status;
    }
    Status allocate(uint64_t, uint64_t) override { return disk.operate(); }
    Status truncate(uint64_t) override { return unused(); }
    Status clone_from(File&) override { return unused(); }
    Result<FileInfo> info() override { return unused(); }
    Result<std::unique_ptr<Mapping>> map(uint64_t, size_t, bool) override { return unused(); }
    Status try_lock(uint64_t, uint64_t, LockKind) override { return unused(); }
    Status check_no_writers() override { return unused(); }
    int fd() const override { return -1; }
    const std::string& path() const override { return name; }

    RaftDisk& disk;
    std::string name = "raft";
  };

  static Error unused() { return Error(ErrorCode::kUnsupported, "not simulated"); }

  static void overwrite(Bytes& bytes, ByteView with) {
    bytes.resize(std::max(bytes.size(), with.size()));
    std::copy(with.begin(), with.end(), bytes.begin());
  }

  ByteView torn(ByteView data) {
    const size_t sizes[] = {0, random_() % (data.size() + 1), data.size()};
    return data.first(sizes[random_() % 3]);
  }

  Status operate() {
    if (dies_in > 0 && --dies_in == 0) has_died = true;
    if (has_died || random_() % 100 < failing_percent) return Error(ErrorCode::kNoSpace, "the disk is full");
    return {};
  }

  std::mt19937_64 random_;
  bool exists_ = false;
  bool is_linked_ = false;
};

}  // namespace litefs::test
