#include "lease/raft/raft_file.h"

#include <xxhash.h>

#include "base/planted_bug.h"
#include "base/stored_format.h"

namespace litefs {
namespace {

constexpr uint32_t kRaftSlotMagic = 0x3152464c;
constexpr size_t kRaftSlotHeadBytes = 24;

uint64_t raft_slot_offset(uint64_t sequence) {
  return RaftFile::kFirstSlotOffsetBytes + sequence % 2 * RaftFile::kSlotBytes;
}

uint64_t raft_slot_sum(const Bytes& slot) { return XXH3_64bits(slot.data() + 8, slot.size() - 8); }

// Answers no bytes where the slot is not whole.
Result<Bytes> read_raft_slot(File& file, uint64_t offset_bytes) {
  Bytes slot(kRaftSlotHeadBytes);
  TRY(file.read_at(offset_bytes, slot));
  TRY(check_not_later(ByteView(slot).subspan(8), "LFR1", file.path()));
  const size_t size = load_le32(&slot[12]);
  if (load_le32(&slot[8]) != kRaftSlotMagic || size < slot.size() || size > RaftFile::kSlotBytes) return Bytes();
  slot.resize(size);
  TRY(file.read_at(offset_bytes, slot));
  if (load_le64(slot.data()) != raft_slot_sum(slot)) return Bytes();
  return slot;
}

Bytes encode_raft_slot(const RaftImage& image, uint64_t sequence) {
  Bytes slot(kRaftSlotHeadBytes);
  ByteWriter out(slot);
  out.le64(image.token);
  for (uint64_t number : {image.id, image.term, image.vote}) out.varint(number);
  out.varint(static_cast<uint64_t>(image.promise_ms));
  out.varint(image.first_index);
  write_raft_entries(out, image.log);
  store_le32(&slot[8], kRaftSlotMagic);
  store_le32(&slot[12], static_cast<uint32_t>(slot.size()));
  store_le64(&slot[16], sequence);
  store_le64(slot.data(), raft_slot_sum(slot));
  return slot;
}

Result<RaftImage> decode_raft_slot(ByteView slot) {
  ByteReader in(slot.subspan(kRaftSlotHeadBytes), "raft's file");
  RaftImage image;
  image.token = TRY(in.le64());
  for (uint64_t* number : {&image.id, &image.term, &image.vote}) *number = TRY(read_raft_number(in));
  image.promise_ms = static_cast<int64_t>(TRY(read_raft_number(in)));
  image.first_index = TRY(read_raft_number(in));
  image.log = TRY(read_raft_entries(in));
  bool is_sound = in.at_end() && !image.log.empty() && image.first_index >= RaftImage::kFirstIndex;
  for (const RaftEntry& entry : image.log) {
    is_sound = is_sound && entry.term <= image.term && (image.id == 0 || entry.state->with_id(image.id));
  }
  if (!is_sound) return Error(ErrorCode::kCorrupt, "raft's file contradicts itself");
  return image;
}

}  // namespace

Result<RaftImage> RaftFile::read() {
  const std::unique_ptr<File> file = TRY(files_.open_if_there(path_, OpenMode::kReadOnly));
  if (!file) return RaftImage();
  for (uint64_t parity : {0, 1}) {
    Bytes slot = TRY(read_raft_slot(*file, raft_slot_offset(parity)));
    if (slot.empty() || load_le64(&slot[16]) <= sequence_) continue;
    sequence_ = load_le64(&slot[16]);
    slot_read_ = std::move(slot);
  }
  uint8_t mark[16] = {};
  TRY(file->read_at(0, mark));
  const uint64_t synced = load_le64(mark);
  if (synced > sequence_ && (sequence_ == 0 || synced == ~load_le64(mark + 8))) {
    return Error(ErrorCode::kCorrupt, path_ + " is damaged; without this file the node joins its cluster anew");
  }
  if (sequence_ == 0) return RaftImage();
  return decode_raft_slot(slot_read_);
}

Status RaftFile::open_for_writing() {
  std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kCreate));
  // A disk that has no room for all may have enough for the write.
  for (uint64_t parity : {0, 1}) (void)file->allocate(raft_slot_offset(parity), kAllocatedBytes);
  // The slot that was read may be in the kernel's cache only, even marked as clean after a sync that failed. It has to
  // be on the device before the other slot is overwritten.
  if (!slot_read_.empty()) {
    TRY(file->write_at(raft_slot_offset(sequence_), slot_read_));
    TRY(file->sync());
  }
  TRY(files_.sync_directory(directory_of(path_)));
  slot_read_ = Bytes();
  file_ = std::move(file);
  return {};
}

Status RaftFile::write(const RaftImage& image) {
  const Bytes slot = encode_raft_slot(image, sequence_ + 1);
  if (slot.size() > kSlotBytes || image.log.size() > kRaftEntriesMax) {
    return Error(ErrorCode::kNoSpace, "the log is too long for " + path_);
  }
  if (!file_) TRY(open_for_writing());
  TRY(file_->write_at(raft_slot_offset(sequence_ + 1), slot));
  if (!PLANTED("unsynced-vote")) TRY(file_->sync());
  ++sequence_;
  uint8_t mark[16];
  store_le64(mark, sequence_);
  store_le64(mark + 8, ~sequence_);
  // The image is durable without the mark.
  (void)file_->write_at(0, mark);
  return {};
}

}  // namespace litefs
