#include "db/state/page_finder.h"

#include <algorithm>
#include <array>
#include <utility>

#include "db/state/page_hashes.h"
#include "sqlite/wal.h"

namespace litefs {

void PageFinder::add_file(File& file) { sources_.push_back({.file = &file}); }

void PageFinder::add_wal(File& wal) {
  std::array<uint8_t, kWalHeaderBytes> bytes{};
  if (!wal.read_exactly(0, bytes).ok()) return;
  const Result<std::optional<WalHeader>> parsed = WalHeader::parse(bytes);
  const std::optional<WalHeader> header = parsed.ok() ? parsed.value() : std::nullopt;
  if (!header) return;
  std::unordered_multimap<Pgno, uint64_t> offsets;
  std::array<uint8_t, sizeof(Pgno)> pgno{};
  for (uint32_t frame = 1; wal.read_exactly(header->frame_offset(frame), pgno).ok(); ++frame) {
    offsets.emplace(load_be32(pgno.data()), header->frame_offset(frame) + kWalFrameHeaderBytes);
  }
  sources_.push_back({.file = &wal, .offsets = std::move(offsets)});
}

Result<File*> PageFinder::open(FileSystem& files, const std::string& path) {
  opened_.push_back(TRY(files.open_if_regular(path)));
  return opened_.back().get();
}

Status PageFinder::open_file(FileSystem& files, const std::string& path) {
  if (File* file = TRY(open(files, path))) add_file(*file);
  return {};
}

Status PageFinder::open_database(FileSystem& files, const std::string& path) {
  if (File* wal = TRY(open(files, path + "-wal"))) add_wal(*wal);
  TRY(open_file(files, path));
  std::unique_ptr<File> file = TRY(files.open_if_regular(path + "-journal"));
  if (!file) return {};
  Result<std::optional<JournalIndex>> read = JournalIndex::read(std::move(file));
  std::optional<JournalIndex> journal = read.ok() ? std::move(read).value() : std::nullopt;
  if (!journal) return {};
  sources_.push_back({.file = &journal->file()});
  sources_.back().offsets.emplace(journal->places().begin(), journal->places().end());
  journals_.push_back(std::move(*journal));
  return {};
}

bool PageFinder::find(Pgno pgno, Checksum hash, MutableByteView page) const {
  return std::any_of(sources_.begin(), sources_.end(), [&](const Source& source) {
    const auto is_at = [&](uint64_t offset_bytes) {
      const Result<size_t> read = source.file->read_at(offset_bytes, page);
      if (!read.ok()) return false;
      std::fill(page.data() + read.value(), page.data() + page.size(), 0);  // as SQLite reads beyond a file's end
      return masked_hash(pgno, page) == hash;
    };
    if (!source.offsets) return is_at(uint64_t{pgno - 1} * page.size());
    const auto [first, last] = source.offsets->equal_range(pgno);
    return std::any_of(first, last, [&](const auto& place) { return is_at(place.second); });
  });
}

}  // namespace litefs
