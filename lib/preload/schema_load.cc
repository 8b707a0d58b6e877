#include "preload/schema_load.h"

#include "preload/system.h"

namespace litefs {
namespace {

// From SQLite's file format, sections 1.3 and 1.6.
constexpr off_t kPageSizeAt = 16;
constexpr off_t kFirstPageHeaderAt = 100;
constexpr uint32_t kInteriorTablePage = 0x05;
constexpr off_t kCellCountAt = 3;
constexpr off_t kRightChildAt = 8;
constexpr off_t kInteriorCellsAt = 12;
// A record of the schema begins with the type and the name.
constexpr char kStatisticsRecord[] = "tablesqlite_stat";
constexpr size_t kStatisticsRecordBytes = sizeof kStatisticsRecord - 1;
constexpr int kSchemaDepthMax = 3;
constexpr unsigned kSchemaPagesMax = 4096;

struct SchemaSearch {
  int fd;
  off_t page_size;
  unsigned pages_left = kSchemaPagesMax;
  bool has_stat1 = false;
  bool has_stat4 = false;
};

uint32_t big_endian_at(int fd, off_t offset, size_t size) {
  uint8_t bytes[4] = {};
  syscall(SYS_pread64, fd, bytes, size, offset);
  uint32_t value = 0;
  for (size_t i = 0; i < size; ++i) value = value << 8U | bytes[i];
  return value;
}

__attribute__((noinline)) void search_leaf(SchemaSearch& search, off_t page) {
  constexpr off_t kStepBytes = 4096;
  char part[kStepBytes + sizeof kStatisticsRecord];
  for (off_t at = 0; at < search.page_size; at += kStepBytes) {
    const off_t left = search.page_size - at;
    const long size = syscall(SYS_pread64, search.fd, part, left < off_t{sizeof part} ? left : sizeof part, page + at);
    for (const char *next = part, *const end = part + size - 1; next < end; next += kStatisticsRecordBytes) {
      next = static_cast<const char*>(memmem(next, end - next, kStatisticsRecord, kStatisticsRecordBytes));
      if (!next) break;
      search.has_stat1 = search.has_stat1 || next[kStatisticsRecordBytes] == '1';
      search.has_stat4 = search.has_stat4 || next[kStatisticsRecordBytes] == '4';
    }
  }
}

void search_page(SchemaSearch& search, uint32_t pgno, int depth) {  // NOLINT(misc-no-recursion): kSchemaDepthMax
  if (pgno == 0 || depth > kSchemaDepthMax || search.pages_left == 0) return;
  --search.pages_left;
  const off_t page = (pgno - 1) * search.page_size, header = page + (pgno == 1 ? kFirstPageHeaderAt : 0);
  if (big_endian_at(search.fd, header, 1) != kInteriorTablePage) return search_leaf(search, page);
  const off_t cells = big_endian_at(search.fd, header + kCellCountAt, 2);
  for (off_t cell = 0; cell < cells && search.pages_left != 0; ++cell) {
    const off_t at = page + big_endian_at(search.fd, header + kInteriorCellsAt + 2 * cell, 2);
    search_page(search, big_endian_at(search.fd, at, 4), depth + 1);
  }
  search_page(search, big_endian_at(search.fd, header + kRightChildAt, 4), depth + 1);
}

}  // namespace

unsigned count_schema_transactions(int fd) {
  constexpr off_t kLargestPageBytes = 65536;  // which the header spells as 1
  const off_t page_size = big_endian_at(fd, kPageSizeAt, 2);
  SchemaSearch search{fd, page_size == 1 ? kLargestPageBytes : page_size};
  search_page(search, 1, 1);
  return 1 + (search.has_stat1 ? 1 : 0) + (search.has_stat4 ? 2 : 0);
}

}  // namespace litefs
