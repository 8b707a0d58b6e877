// The files of other programs: SQLite's WAL, wal-index, journal and database, and LiteFS's transaction files.
#include <lz4frame.h>

#include "fuzz/fuzz.h"
#include "fuzz/memory_files.h"
#include "migrate/ltx.h"
#include "sqlite/free_list.h"
#include "sqlite/header.h"
#include "sqlite/journal.h"
#include "sqlite/schema_tree.h"
#include "sqlite/tail.h"
#include "sqlite/wal_checkpoint.h"

namespace litefs::fuzz {
namespace {

constexpr uint32_t kSmallPageBytes = 512;

void append_be32(Bytes& to, std::initializer_list<uint32_t> numbers) {
  for (const uint32_t number : numbers) {
    to.resize(to.size() + 4);
    store_be32(&to[to.size() - 4], number);
  }
}

void store_wal_checksum(uint8_t* at, WalChecksum sum) {
  store_be32(at, sum.a);
  store_be32(at + 4, sum.b);
}

void seal_wal(Bytes& wal) {
  if (wal.size() < kWalHeaderBytes) return;
  const bool big_endian = wal[3] & 1;
  WalChecksum sum = wal_checksum(big_endian, ByteView(wal).first(24), {});
  store_wal_checksum(&wal[24], sum);
  const size_t page_size = load_be32(&wal[8]);
  if (!valid_page_size(page_size)) return;
  const size_t frame_bytes = kWalFrameHeaderBytes + page_size;
  for (size_t at = kWalHeaderBytes; wal.size() - at >= frame_bytes; at += frame_bytes) {
    sum = wal_checksum(big_endian, ByteView(wal).subspan(at, 8), sum);
    sum = wal_checksum(big_endian, ByteView(wal).subspan(at + kWalFrameHeaderBytes, page_size), sum);
    store_wal_checksum(&wal[at + 16], sum);
  }
}

// Two transactions, and a frame of a third.
Bytes sample_wal(bool big_endian) {
  Bytes wal(kWalHeaderBytes);
  WalHeader{.big_endian = big_endian, .page_size = kSmallPageBytes, .salts = {1, 2}, .checksum = {}}.store(wal.data());
  for (const WalFrame frame : {WalFrame{1, 0}, {2, 2}, {2, 0}, {3, 3}, {1, 0}}) {
    append_be32(wal, {frame.pgno, frame.commit_size, 1, 2, 0, 0});
    wal.resize(wal.size() + kSmallPageBytes, static_cast<uint8_t>(frame.pgno));
  }
  seal_wal(wal);
  return wal;
}

// Input: a byte that is odd if the checksums are to be made right, then a WAL. It is recovered and checkpointed.
void fuzz_wal(ByteView input) {
  const bool seals = take_byte(input) & 1;
  Bytes bytes = copy_of(input);
  if (seals) seal_wal(bytes);
  const Result<std::optional<WalHeader>> header = WalHeader::parse(bytes);
  if (!header.ok() || !header.value()) return;
  uint8_t stored[kWalHeaderBytes];
  header.value()->store(stored);
  CHECK(std::equal(stored, stored + sizeof stored, bytes.begin()));
  MemoryFiles files;
  const std::unique_ptr<File> wal = files.put("wal", bytes), shm = files.put("shm", {}), database = files.put("db", {});
  const std::unique_ptr<WalIndexWriter> index = WalIndexWriter::open(*shm).value();
  const WalIndexHeader found = rebuild_wal_index(*index, *wal, header.value()).value();
  CHECK(index->header() == found);
  if (found.max_frame == 0) return;
  CHECK_LE(header.value()->frame_offset(found.max_frame + 1), bytes.size());
  const Status copied = copy_frames(*index, *wal, *database,
                                    {.page_size = found.page_size,
                                     .max_frame = found.max_frame,
                                     .size_pages = found.size_pages,
                                     .from = 0,
                                     .to = found.max_frame});
  Bytes page(found.page_size);
  for (uint32_t frame = 1; frame <= found.max_frame; ++frame) {
    const Pgno pgno = load_be32(&bytes[header.value()->frame_offset(frame)]);
    const uint32_t newest = index->find(pgno, found.max_frame);
    CHECK_GE(newest, frame);
    if (!copied.ok() || pgno > found.size_pages) continue;
    database->read_exactly(uint64_t{pgno - 1} * page.size(), page).value();
    CHECK(std::equal(page.begin(), page.end(), &bytes[header.value()->frame_offset(newest) + kWalFrameHeaderBytes]));
  }
}

Inputs wal_seeds() { return {with_first(1, sample_wal(false)), with_first(1, sample_wal(true))}; }

constexpr size_t kShmHeadBytes = 2 * kWalIndexHeaderBytes + kWalCheckpointInfoBytes;

// A block is too long for an input, which therefore has the head and then changes: u16 offset, u16 count of words,
// two bytes for each of these words. Both headers get their checksums.
Bytes shm_of(ByteView input) {
  Bytes shm(kWalIndexBlockBytes);
  std::copy_n(input.begin(), std::min(input.size(), kShmHeadBytes), shm.begin());
  constexpr size_t kChangeBytes = 6, kChangesMax = 32;
  const size_t end = std::min(input.size(), kShmHeadBytes + kChangesMax * kChangeBytes);
  for (size_t at = kShmHeadBytes; at + kChangeBytes <= end; at += kChangeBytes) {
    const size_t first = load_be16(&input[at]) % shm.size() / 2;
    const size_t count = std::min<size_t>(load_be16(&input[at + 2]), shm.size() / 2 - first);
    std::fill_n(reinterpret_cast<uint16_t*>(shm.data()) + first, count, load_be16(&input[at + 4]));
  }
  for (const size_t at : {size_t{0}, kWalIndexHeaderBytes}) {
    const WalChecksum sum = wal_checksum(false, ByteView(shm).subspan(at, 40), {});
    store_le32(&shm[at + 40], sum.a);
    store_le32(&shm[at + 44], sum.b);
  }
  return shm;
}

// Input: what shm_of() takes. The WAL beside it is sound.
void fuzz_wal_index(ByteView input) {
  static const Bytes wal_bytes = sample_wal(false);
  constexpr uint32_t kFrames = 4;
  const Bytes bytes = shm_of(input);
  const std::optional<WalIndexHeader> header = WalIndexHeader::parse(bytes);
  if (header) {
    uint8_t copies[2 * kWalIndexHeaderBytes] = {};
    header->store_copy(copies);
    CHECK(WalIndexHeader::parse(copies) == header);
  }
  const std::optional<WalHeader> wal_header = WalHeader::parse(wal_bytes).value();
  const TailDecision decision = decide_tail(
      {.index_in_use = true, .index = header, .wal = wal_header, .anchor = {{1, 2}, 2, {}}, .at_anchor = {}});
  if (decision.action == TailAction::kDeliver) CHECK_GT(decision.to_frame, decision.from.frame);
  MemoryFiles files;
  const std::unique_ptr<File> wal = files.put("wal", wal_bytes), shm = files.put("shm", bytes);
  (void)read_wal_progress(*shm);
  const std::unique_ptr<WalIndexWriter> index = WalIndexWriter::open(*shm).value();
  (void)index->header();
  // A caller holds max_frame against the WAL. The rest it takes as it is.
  const uint32_t backfilled = index->checkpoint_info().backfilled;
  for (Pgno pgno = 1; pgno <= 3; ++pgno) CHECK_LE(index->find(pgno, kFrames, backfilled), kFrames);
  (void)copy_frames(*index, *wal, *files.put("db", {}),
                    {.page_size = kSmallPageBytes, .max_frame = kFrames, .size_pages = 3, .from = 0, .to = kFrames});
  if (index->append(kFrames + 1, 2).ok()) CHECK_EQ(index->find(2, kFrames + 1), kFrames + 1);
}

Inputs wal_index_seeds() {
  MemoryFiles files;
  const Bytes wal = sample_wal(false);
  const std::unique_ptr<File> shm = files.put("shm", {});
  rebuild_wal_index(*WalIndexWriter::open(*shm).value(), *files.put("wal", wal), WalHeader::parse(wal).value()).value();
  const Bytes bytes = files.get("shm");
  Bytes seed = copy_of(ByteView(bytes).first(kShmHeadBytes));
  for (size_t at = kShmHeadBytes; at < bytes.size(); at += 2) {
    if (bytes[at] != 0)
      append(seed, Bytes{static_cast<uint8_t>(at >> 8), static_cast<uint8_t>(at), 0, 1, 0, bytes[at]});
  }
  return {seed};
}

// Input: a journal. Its checksums are sums of few bytes, which most mutations leave alone.
void fuzz_journal(ByteView input) {
  MemoryFiles files;
  const std::unique_ptr<File> journal = files.put("journal", input);
  CHECK_LE(journal_super_name(*journal).value().size(), 512u);
  CHECK_LE(super_name_before(*journal, input.size()).value().size(), 512u);
  std::map<Pgno, Bytes> first, last;
  const auto header = read_journal(*journal, [&](Pgno pgno, ByteView original) {
    first.emplace(pgno, last[pgno] = copy_of(original));
    return Status();
  });
  if (!header.ok() || !header.value()) return;
  const JournalIndex index = *JournalIndex::read(files.open("journal", OpenMode::kReadOnly).value()).value();
  CHECK_EQ(index.places().size(), first.size());
  const std::unique_ptr<File> database = files.put("db", Bytes(size_t{3} * kSmallPageBytes));
  const bool is_played_back = play_back_journal(*journal, *database).ok();
  Bytes page(header.value()->page_size);
  for (const auto& [pgno, original] : first) {
    CHECK(index.original(pgno, page).value() && page == original);
    if (!is_played_back) continue;
    database->read_exactly(uint64_t{pgno - 1} * page.size(), page).value();
    CHECK(page == last[pgno]);
  }
}

Inputs journal_seeds() {
  constexpr uint32_t kMagic1 = 0xd9d505f9, kMagic2 = 0x20a163d7, kSeed = 5;
  Inputs seeds;
  // The large sectors take a reader beyond its first window.
  for (const uint32_t sector_bytes : {32, 512, 8192, 32768}) {
    Bytes journal;
    for (const uint32_t records : {1U, UINT32_MAX}) {
      const size_t start = (journal.size() + sector_bytes - 1) / sector_bytes * sector_bytes;
      journal.resize(start);
      append_be32(journal, {kMagic1, kMagic2, records, kSeed, 3, sector_bytes, kSmallPageBytes});
      journal.resize(start + sector_bytes);
      append_be32(journal, {records == 1 ? 1U : 3U});
      journal.resize(journal.size() + kSmallPageBytes);
      append_be32(journal, {kSeed});
    }
    append_be32(journal, {lock_page(kSmallPageBytes)});
    append(journal, as_bytes("/a"));
    append_be32(journal, {2, '/' + 'a', kMagic1, kMagic2});
    seeds.push_back(journal);
  }
  return seeds;
}

// Input: a database. Its header, free list and schema are read.
void fuzz_database(ByteView input) {
  const Result<DatabaseHeader> header = DatabaseHeader::parse(input);
  if (!header.ok()) return;
  const uint32_t page_size = header.value().page_size;
  const auto size_pages = std::min<Pgno>(header.value().effective_size(input.size()), input.size() / page_size);
  const auto read = [&](Pgno pgno, MutableByteView page) {
    CHECK(pgno >= 1 && pgno <= size_pages);
    std::memcpy(page.data(), &input[size_t{pgno - 1} * page_size], page_size);
    return Status();
  };
  visit_free_leaves(page_size, size_pages, read, [&](Pgno leaf) { CHECK(leaf > 1 && leaf <= size_pages); }).value();
  CHECK(is_same_schema(page_size, size_pages, read, read).ok());
}

// Page 1 leads to the leaf 2, whose cell overflows to 3. Page 4 is a trunk with the free page 5.
Inputs database_seeds() {
  Bytes file(size_t{5} * kSmallPageBytes);
  const auto put = [&](Pgno pgno, size_t at, const Bytes& bytes) {
    std::copy(bytes.begin(), bytes.end(), &file[size_t{pgno - 1} * kSmallPageBytes + at]);
  };
  put(1, 0, copy_of("SQLite format 3"));
  put(1, 16, {2, 0, 1, 1, 0, 64, 32, 32, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 4, 0, 0, 0, 2});
  put(1, 100, {0x05, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2});
  put(2, 0, {0x0d, 0, 0, 0, 1, 0, 0, 0, 0, 100});
  put(2, 100, {0x84, 0x00, 1});
  put(2, 142, {0, 0, 0, 3});
  put(4, 4, {0, 0, 0, 1, 0, 0, 0, 5});
  return {file};
}

constexpr size_t kLtxHeadBytes = 100, kLtxTailBytes = 16;

// Makes the last number right, and packs the pages if the flags say that they are packed.
Bytes sealed_ltx(ByteView plain) {
  if (plain.size() < kLtxHeadBytes + kLtxTailBytes) return copy_of(plain);
  Bytes file = copy_of(plain.first(plain.size() - kLtxTailBytes));
  if (plain[7] & 1) {
    const ByteView pages = plain.subspan(kLtxHeadBytes, file.size() - kLtxHeadBytes);
    Bytes packed(LZ4F_compressFrameBound(pages.size(), nullptr));
    packed.resize(LZ4F_compressFrame(packed.data(), packed.size(), pages.data(), pages.size(), nullptr));
    file.resize(kLtxHeadBytes);
    append(file, packed);
  }
  append(file, plain.last(kLtxTailBytes).first(8));
  Crc64 crc;
  crc.update(plain.first(plain.size() - 8));
  append_be32(file, {static_cast<uint32_t>(crc.value() >> 32) | 1U << 31, static_cast<uint32_t>(crc.value())});
  return file;
}

Status apply_ltx(MemoryFiles& files, File& database, LtxSnapshot& applied) {
  const std::unique_ptr<LtxFile> ltx = TRY(LtxFile::open_newest(files, "ltx"));
  (void)ltx->is_of_wal(Bytes(kWalHeaderBytes));
  applied = {.page_size = ltx->page_size(), .size_pages = ltx->size_pages(), .txid = TxId{1}, .check = nullptr};
  return ltx->apply(database);
}

// Input: a byte that is odd if the rest is for sealed_ltx(), else the file itself.
void fuzz_ltx(ByteView input) {
  const bool seals = take_byte(input) & 1;
  MemoryFiles files, again;
  files.put("ltx/0000000000000001-0000000000000001.ltx", seals ? sealed_ltx(input) : copy_of(input));
  const std::unique_ptr<File> database = files.put("db", {});
  LtxSnapshot snapshot;
  if (!apply_ltx(files, *database, snapshot).ok()) return;
  CHECK_EQ(database->info().value().size_bytes, uint64_t{snapshot.size_pages} * snapshot.page_size);
  if (snapshot.size_pages > 8) return;
  write_ltx_snapshot(again, *database, snapshot, "ltx").value();
  CHECK(apply_ltx(again, *again.put("db", {}), snapshot).ok());
  CHECK(again.get("db") == files.get("db"));
}

Inputs ltx_seeds() {
  MemoryFiles files;
  const LtxSnapshot snapshot{.page_size = kSmallPageBytes, .size_pages = 2, .txid = TxId{1}, .check = nullptr};
  write_ltx_snapshot(files, *files.put("db", database_seeds()[0]), snapshot, "ltx").value();
  const Bytes plain = files.get("ltx/0000000000000001-0000000000000001.ltx");
  Bytes flagged = plain;
  flagged[7] = 1;
  return {with_first(1, plain), with_first(1, flagged), with_first(0, sealed_ltx(flagged))};
}

}  // namespace

Targets sqlite_targets() {
  return {{"wal", wal_seeds, fuzz_wal},
          {"wal-index", wal_index_seeds, fuzz_wal_index},
          {"journal", journal_seeds, fuzz_journal},
          {"database", database_seeds, fuzz_database},
          {"ltx", ltx_seeds, fuzz_ltx}};
}

}  // namespace litefs::fuzz
