#include "migrate/ltx.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "sqlite/header.h"
#include "migrate/lz4_frame.h"

namespace litefs {
namespace {

constexpr char kLtxMagic[] = {'L', 'T', 'X', '1'};
constexpr size_t kLtxHeaderBytes = 100;
constexpr size_t kLtxTrailerBytes = 16;
constexpr size_t kLtxNameBytes = 16 + 1 + 16 + 4;
constexpr uint32_t kLtxCompressed = 1;
constexpr uint64_t kLtxChecksumFlag = 1ull << 63;
constexpr size_t kWalSaltsAt = 16;
constexpr size_t kLtxSaltsAt = 64;
constexpr Pgno kCheckPages = 256;

using Crc64Tables = std::array<std::array<uint64_t, 256>, 8>;

// The n-th table is for a byte that n others follow.
const Crc64Tables& crc64_tables() {
  static const Crc64Tables tables = [] {
    constexpr uint64_t kPolynomial = 0xD800000000000000;
    Crc64Tables made;
    for (uint64_t i = 0; i < 256; ++i) {
      uint64_t crc = i;
      for (int bit = 0; bit < 8; ++bit) crc = crc & 1 ? crc >> 1 ^ kPolynomial : crc >> 1;
      made[0][i] = crc;
    }
    for (size_t n = 1; n < made.size(); ++n) {
      for (size_t i = 0; i < 256; ++i) made[n][i] = made[n - 1][i] >> 8 ^ made[0][made[n - 1][i] & 255];
    }
    return made;
  }();
  return tables;
}

uint64_t load_be64(const uint8_t* p) { return static_cast<uint64_t>(load_be32(p)) << 32 | load_be32(p + 4); }
void store_be64(uint8_t* p, uint64_t v) {
  store_be32(p, static_cast<uint32_t>(v >> 32));
  store_be32(p + 4, static_cast<uint32_t>(v));
}

Error damaged(const File& file, const std::string& what) {
  return Error(ErrorCode::kCorrupt, file.path() + " is damaged: " + what);
}

std::string ltx_name(TxId first, TxId last) { return hex16(first.value) + "-" + hex16(last.value) + ".ltx"; }

// The last TXID of a transaction file's name; 0: it is none.
uint64_t last_txid_of(const std::string& name) {
  if (name.size() != kLtxNameBytes || name[16] != '-' || !name.ends_with(".ltx")) return 0;
  Result<uint64_t> first = parse_hex16(name.substr(0, 16)), last = parse_hex16(name.substr(17, 16));
  return first.ok() && last.ok() ? last.value() : 0;
}

}  // namespace

void Crc64::update(ByteView bytes) {
  const Crc64Tables& t = crc64_tables();
  const uint8_t* p = bytes.data();
  size_t left = bytes.size();
  for (; left >= 8; p += 8, left -= 8) {
    const uint64_t x = state_ ^ load_le64(p);
    state_ = t[7][x & 255] ^ t[6][x >> 8 & 255] ^ t[5][x >> 16 & 255] ^ t[4][x >> 24 & 255] ^ t[3][x >> 32 & 255] ^
             t[2][x >> 40 & 255] ^ t[1][x >> 48 & 255] ^ t[0][x >> 56];
  }
  for (; left > 0; ++p, --left) state_ = state_ >> 8 ^ t[0][(state_ ^ *p) & 255];
}

void LtxChecksum::add(Pgno pgno, ByteView page) {
  if (pgno == lock_page(page_size_)) return;
  uint8_t number[4];
  store_be32(number, pgno);
  Crc64 crc;
  crc.update(number);
  crc.update(page);
  sum_ ^= crc.value();
}

uint64_t LtxChecksum::value() const { return sum_ | kLtxChecksumFlag; }

// ---- reading ----

Result<std::unique_ptr<LtxFile>> LtxFile::open_newest(FileSystem& files, const std::string& directory) {
  std::string newest;
  uint64_t txid = 0;
  for (const std::string& name : TRY(files.list(directory))) {
    if (last_txid_of(name) <= txid) continue;
    txid = last_txid_of(name);
    newest = name;
  }
  if (newest.empty()) return std::unique_ptr<LtxFile>();
  std::unique_ptr<LtxFile> ltx(new LtxFile);
  ltx->file_ = TRY(files.open(directory + "/" + newest, OpenMode::kReadOnly));
  TRY(ltx->read_header());
  return ltx;
}

Status LtxFile::read_header() {
  header_.resize(kLtxHeaderBytes);
  TRY(file_->read_exactly(0, header_));
  const uint8_t* h = header_.data();
  const uint32_t flags = load_be32(h + 4);
  if (std::memcmp(h, kLtxMagic, sizeof kLtxMagic) != 0)
    return damaged(*file_, "it does not begin as a transaction file");
  if (flags & ~kLtxCompressed)
    return Error(ErrorCode::kUnsupported, file_->path() + " is of a later version of LiteFS");
  is_compressed_ = flags & kLtxCompressed;
  page_size_ = load_be32(h + 8);
  size_pages_ = load_be32(h + 12);
  txid_first_ = TxId{load_be64(h + 16)};
  txid_ = TxId{load_be64(h + 24)};
  wal_end_bytes_ = load_be64(h + 48) + load_be64(h + 56);
  if (!valid_page_size(page_size_)) return damaged(*file_, "it has no page size");
  const uint64_t size_bytes = TRY(file_->info()).size_bytes;
  if (size_bytes < kLtxHeaderBytes + kLtxTrailerBytes) return damaged(*file_, "its end is missing");
  uint8_t checksum[8];
  TRY(file_->read_exactly(size_bytes - kLtxTrailerBytes, checksum));
  checksum_after_ = load_be64(checksum);
  return {};
}

bool LtxFile::is_of_wal(ByteView wal_header) const {
  return wal_header.size() >= kWalSaltsAt + 8 &&
         std::memcmp(wal_header.data() + kWalSaltsAt, header_.data() + kLtxSaltsAt, 8) == 0;
}

Status LtxFile::apply(File& database) {
  Crc64 crc;
  crc.update(header_);
  Lz4FrameReader packed(*file_, kLtxHeaderBytes);
  uint64_t at = kLtxHeaderBytes;
  auto read = [&](MutableByteView out) -> Status {
    TRY(is_compressed_ ? packed.read(out) : file_->read_exactly(at, out));
    at += out.size();
    crc.update(out);
    return {};
  };
  Bytes page(page_size_);
  for (;;) {
    uint8_t number[4];
    TRY(read(number));
    const Pgno pgno = load_be32(number);
    if (pgno == 0) break;
    if (pgno > size_pages_) return damaged(*file_, "it has a page beyond the database's end");
    TRY(read(page));
    TRY(database.write_at(static_cast<uint64_t>(pgno - 1) * page_size_, page));
  }
  if (is_compressed_) TRY(packed.finish());
  uint8_t trailer[kLtxTrailerBytes];
  TRY(file_->read_exactly(TRY(file_->info()).size_bytes - kLtxTrailerBytes, trailer));
  crc.update(ByteView(trailer, 8));
  if ((crc.value() | kLtxChecksumFlag) != load_be64(trailer + 8)) return damaged(*file_, "its checksum is another");
  return database.truncate(static_cast<uint64_t>(size_pages_) * page_size_);
}

// ---- writing ----

Status write_ltx_snapshot(FileSystem& files, File& database, const LtxSnapshot& snapshot,
                          const std::string& directory) {
  const uint32_t page_size = snapshot.page_size;
  std::unique_ptr<File> ltx = TRY(files.open(directory + "/" + ltx_name(TxId{1}, snapshot.txid), OpenMode::kCreateNew));
  Crc64 crc;
  uint64_t at = 0;
  auto write = [&](ByteView bytes) -> Status {
    crc.update(bytes);
    TRY(ltx->write_at(at, bytes));
    at += bytes.size();
    return {};
  };
  uint8_t header[kLtxHeaderBytes] = {};
  std::memcpy(header, kLtxMagic, sizeof kLtxMagic);
  store_be32(header + 8, page_size);
  store_be32(header + 12, snapshot.size_pages);
  store_be64(header + 16, 1);
  store_be64(header + 24, snapshot.txid.value);
  store_be64(header + 32, static_cast<uint64_t>(snapshot.wall_ms));
  TRY(write(header));
  LtxChecksum checksum(page_size);
  Bytes numbered(4 + page_size);
  for (Pgno pgno = 1; pgno <= snapshot.size_pages; ++pgno) {
    const uint64_t offset = static_cast<uint64_t>(pgno - 1) * page_size;
    if (snapshot.check && pgno % kCheckPages == 0) TRY(snapshot.check(offset));
    if (pgno == lock_page(page_size)) continue;
    store_be32(numbered.data(), pgno);
    TRY(database.read_exactly(offset, MutableByteView(numbered).subspan(4)));
    checksum.add(pgno, ByteView(numbered).subspan(4));
    TRY(write(numbered));
  }
  uint8_t end[4 + kLtxTrailerBytes] = {};
  store_be64(end + 4, checksum.value());
  crc.update(ByteView(end, 12));
  store_be64(end + 12, crc.value() | kLtxChecksumFlag);
  TRY(ltx->write_at(at, end));
  return ltx->sync();
}

}  // namespace litefs
