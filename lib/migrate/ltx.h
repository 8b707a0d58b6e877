// LiteFS's transaction files, as its versions 0.5 write and read them (superfly/ltx 0.3). All numbers are big-endian.
//
//   header    100 bytes: "LTX1", u32 flags (1: the pages are one LZ4 frame), u32 page size, u32 size in pages after it,
//             u64 first TXID, u64 last TXID, u64 milliseconds since 1970, u64 checksum before, u64 offset and u64 size
//             of its frames in the WAL, the WAL's two salts, u64 node, zeros
//   pages     u32 number and the page, ascending; a number 0 ends them
//   trailer   u64 checksum after, u64 CRC-64 of everything before it, as it is uncompressed
//
// A checksum of a database is the XOR of the CRC-64 of each page's number and bytes, the lock page left out; bit 63 is
// set in each checksum. A file that begins with TXID 1 has every page. Its name is FIRST-LAST.ltx, in hex. Thread rule:
// one thread an object.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/bytes.h"
#include "base/types.h"
#include "env/file.h"

namespace litefs {

// CRC-64/GO-ISO.
class Crc64 {
 public:
  void update(ByteView bytes);
  uint64_t value() const { return ~state_; }

 private:
  uint64_t state_ = ~0ull;
};

class LtxChecksum {
 public:
  explicit LtxChecksum(uint32_t page_size) : page_size_(page_size) {}
  void add(Pgno pgno, ByteView page);
  uint64_t value() const;

 private:
  const uint32_t page_size_;
  uint64_t sum_ = 0;
};

class LtxFile {
 public:
  // The newest transaction of a directory; null: there is none. kCorrupt.
  static Result<std::unique_ptr<LtxFile>> open_newest(FileSystem& files, const std::string& directory);

  TxId txid() const { return txid_; }
  uint32_t page_size() const { return page_size_; }
  Pgno size_pages() const { return size_pages_; }  // 0: it deletes the database
  uint64_t checksum_after() const { return checksum_after_; }
  // Whether it was committed in the WAL with this header, and where that ended then.
  bool is_of_wal(ByteView wal_header) const;
  uint64_t wal_end_bytes() const { return wal_end_bytes_; }

  // Brings a database file to the state after it. kCorrupt: the file is damaged; the database may be written in part.
  Status apply(File& database);

 private:
  LtxFile() = default;
  Status read_header();

  std::unique_ptr<File> file_;
  Bytes header_;
  bool is_compressed_ = false;
  uint32_t page_size_ = 0;
  Pgno size_pages_ = 0;
  TxId txid_first_, txid_;
  uint64_t wal_end_bytes_ = 0;
  uint64_t checksum_after_ = 0;
};

// Writes a database's first file, which has all of its pages. `check` is asked now and then, and may end it.
struct LtxSnapshot {
  uint32_t page_size = 0;
  Pgno size_pages = 0;
  TxId txid;  // the last that is in it, from 1
  int64_t wall_ms = 0;
  std::function<Status(uint64_t through_bytes)> check;
};
Status write_ltx_snapshot(FileSystem& files, File& database, const LtxSnapshot& snapshot, const std::string& directory);

}  // namespace litefs
