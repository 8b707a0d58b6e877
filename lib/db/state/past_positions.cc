#include "db/state/past_positions.h"

namespace litefs {
namespace {

constexpr size_t kEntryBytes = 24;

Result<Position> read_entry(File& file, uint64_t index) {
  uint8_t bytes[kEntryBytes];
  TRY(file.read_exactly(index * kEntryBytes, bytes));
  return Position{Epoch{load_le64(bytes)}, TxId{load_le64(bytes + 8)}, Checksum{load_le64(bytes + 16)}};
}

}  // namespace

Status PastPositions::add(const std::vector<Position>& positions) {
  std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kCreate));
  uint64_t entries = TRY(file->info()).size_bytes / kEntryBytes;
  if (entries >= kPastEntriesMax) {
    TRY(drop_older_half(entries));
    file = TRY(files_.open(path_, OpenMode::kReadWrite));
    entries = TRY(file->info()).size_bytes / kEntryBytes;
  }
  TxId newest;
  if (entries != 0) newest = TRY(read_entry(*file, entries - 1)).txid;
  Bytes bytes;
  ByteWriter w(bytes);
  for (const Position& position : positions) {
    if (position.txid <= newest) continue;
    w.le64(position.epoch.value);
    w.le64(position.txid.value);
    w.le64(position.checksum.value);
  }
  return file->write_at(entries * kEntryBytes, bytes);
}

// In pieces: the allocator would keep 12 MB for each thread that has ever done it at once.
Status PastPositions::drop_older_half(uint64_t entries) {
  constexpr uint64_t kKept = kPastEntriesMax / 2, kPieceEntries = 4096;
  static_assert(kKept % kPieceEntries == 0);
  const std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kReadOnly));
  return files_.replace_atomically(path_, [&](File& next) -> Status {
    Bytes piece(kPieceEntries * kEntryBytes);
    for (uint64_t done = 0; done < kKept; done += kPieceEntries) {
      TRY(file->read_exactly((entries - kKept + done) * kEntryBytes, piece));
      TRY(next.write_at(done * kEntryBytes, piece));
    }
    return {};
  });
}

Result<bool> PastPositions::has(const Position& position) {
  Result<std::unique_ptr<File>> file = files_.open(path_, OpenMode::kReadOnly);
  if (!file.ok() && file.error().code() == ErrorCode::kNotFound) return false;
  if (!file.ok()) return file.error();
  uint64_t first = 0;
  uint64_t end = TRY(file.value()->info()).size_bytes / kEntryBytes;
  while (first < end) {
    const uint64_t middle = first + (end - first) / 2;
    const Position found = TRY(read_entry(*file.value(), middle));
    if (found == position) return true;
    if (found.txid < position.txid) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return false;
}

Status PastPositions::clear() { return files_.remove_if_there(path_); }

}  // namespace litefs
