#include "backup/read/scratch.h"

#include "base/types.h"

namespace litefs {
namespace {

constexpr size_t kScratchBlockBytes = 1u << 20;
constexpr size_t kScratchLinkBytes = 16;

}  // namespace

Result<uint64_t> ScratchFile::append(ByteView bytes) {
  if (!file_) {
    const std::string path = env_.scratch_dir + "/.litefs-scratch-" + hex16(env_.random.u64());
    Status made = env_.files.make_directories(env_.scratch_dir);
    Result<std::unique_ptr<File>> file = made.ok() ? env_.files.open(path, OpenMode::kCreateNew) : made.error();
    // To the callers kNotFound means a missing object.
    if (!file.ok()) return Error(ErrorCode::kIo, "no scratch file can be made: " + file.error().message());
    TRY(env_.files.remove_if_there(path));
    file_ = std::move(file).value();
  }
  TRY(file_->write_at(size_bytes_, bytes));
  size_bytes_ += bytes.size();
  return size_bytes_ - bytes.size();
}

Status ScratchBuckets::add(uint32_t bucket, ByteView item) {
  Bucket& own = buckets_[bucket];
  memory_bytes_ -= own.unwritten.capacity();
  own.unwritten.insert(own.unwritten.end(), item.begin(), item.end());
  memory_bytes_ += own.unwritten.capacity();
  if (memory_bytes_ <= kMemoryBytes) return own.unwritten.size() < kScratchBlockBytes ? Status() : write(own);
  for (auto& [number, each] : buckets_) TRY(write(each));
  return {};
}

Status ScratchBuckets::write(Bucket& bucket) {
  if (bucket.unwritten.empty()) return {};
  memory_bytes_ -= bucket.unwritten.capacity();
  Bytes block = std::exchange(bucket.unwritten, Bytes());
  const size_t size_bytes = block.size();
  ByteWriter link(block);
  link.le64(bucket.last.offset_bytes);
  link.le64(bucket.last.size_bytes);
  bucket.last = {TRY(file_.append(block)), size_bytes};
  return {};
}

Status ScratchBuckets::read(uint32_t bucket, const std::function<Status(ByteView)>& take) const {
  const auto found = buckets_.find(bucket);
  if (found == buckets_.end()) return {};
  std::vector<Block> blocks;
  for (Block block = found->second.last; block.size_bytes != 0;) {
    blocks.push_back(block);
    uint8_t link[kScratchLinkBytes];
    TRY(file_.read(block.offset_bytes + block.size_bytes, link));
    block = {load_le64(link), load_le64(link + 8)};
  }
  Bytes bytes;
  for (auto block = blocks.rbegin(); block != blocks.rend(); ++block) {
    bytes.resize(block->size_bytes);
    TRY(file_.read(block->offset_bytes, bytes));
    TRY(take(bytes));
  }
  return take(found->second.unwritten);
}

}  // namespace litefs
