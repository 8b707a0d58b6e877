#include "sqlite/whole_database.h"

#include <algorithm>
#include <string>

namespace litefs {

Status check_whole(const DatabaseHeader& header, uint64_t file_bytes) {
  if (header.size_pages == 0 || header.change_counter != header.version_valid_for) {
    return Error(ErrorCode::kInvalid, "its header does not say how many pages it has");
  }
  const uint64_t whole_bytes = static_cast<uint64_t>(header.size_pages) * header.page_size;
  if (file_bytes >= whole_bytes) return {};
  return Error(ErrorCode::kInvalid,
               "only " + std::to_string(file_bytes) + " of its " + std::to_string(whole_bytes) + " bytes are there");
}

Result<std::optional<DatabaseHeader>> header_if_whole(File& file) {
  uint8_t first[kDatabaseHeaderBytes];
  const Result<DatabaseHeader> header = DatabaseHeader::parse(ByteView(first, TRY(file.read_at(0, first))));
  const uint64_t size_bytes = TRY(file.info()).size_bytes;
  const bool is_whole =
      header.ok() && header.value().effective_size(size_bytes) <= size_bytes / header.value().page_size;
  return is_whole ? std::optional(header.value()) : std::nullopt;
}

Status check_size_is_possible(const std::string& path, Pgno size_pages, uint64_t present_pages) {
  if (size_pages <= present_pages + kAbsentPagesMax) return {};
  return Error(ErrorCode::kCorrupt, path + " is damaged: it names a size of " + std::to_string(size_pages) +
                                        " pages, and at most " + std::to_string(present_pages) + " are there");
}

Bytes empty_first_page() {
  constexpr char kMagic[] = "SQLite format 3";
  constexpr uint8_t kPayloadFractions[] = {64, 32, 32}, kLeafOfTable = 13;
  Bytes page(kNewPageSize);
  std::ranges::copy(kMagic, page.begin());
  page[16] = page[kDatabaseHeaderBytes + 5] = kNewPageSize >> 8;  // the page size; where the cells begin
  std::ranges::copy(kPayloadFractions, page.begin() + 21);
  store_be32(page.data() + 28, 1);
  page[kDatabaseHeaderBytes] = kLeafOfTable;
  return page;
}

}  // namespace litefs
