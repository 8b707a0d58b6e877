// Pages, change records, segments, and the copies that are made of pages and records.
#include <xxhash.h>

#include "changelog/change_log.h"
#include "changelog/log_inspection.h"
#include "changelog/segment.h"
#include "db/apply/snapshot_codec.h"
#include "db/apply/snapshot_load.h"
#include "fuzz/memory_files.h"
#include "fuzz/records.h"

namespace litefs::fuzz {
namespace {

// Input: the encoding, the page size (both modulo what there is), the encoded page.
void fuzz_page(ByteView input) {
  const auto encoding = static_cast<PageEncoding>(take_byte(input) % 5);
  const Bytes& previous = sample_page(kPageBytesMin << take_byte(input) % 8);
  Bytes page(previous.size());
  if (!shared_codec().decode(encoding, input, previous, page).ok()) return;
  Bytes encoded, again(page.size());
  const PageEncoding chosen = shared_codec().encode(page, previous, encoded);
  CHECK(shared_codec().decode(chosen, encoded, previous, again).ok());
  CHECK(again == page);
}

Inputs page_seeds() {
  Inputs seeds;
  for (const uint8_t size_log2 : {0, 1, 3, 7}) {
    const Bytes& previous = sample_page(kPageBytesMin << size_log2);
    for (const size_t changes : {0, 3, 100}) {
      Bytes page = previous;
      for (size_t i = 0; i < changes; ++i) page[5 * i] ^= 0x20;
      for (const ByteView known : {ByteView(previous), ByteView()}) {
        Bytes seed{0, size_log2};
        const PageEncoding encoding = shared_codec().encode(page, known, seed);
        seed[0] = static_cast<uint8_t>(encoding);
        seeds.push_back(seed);
      }
    }
  }
  seeds.push_back(with_first(0, with_first(0, sample_page(kPageBytesMin))));
  return seeds;
}

// Reads all of a record, and encodes it again.
Result<Bytes> transcribe_record(ByteView record) {
  MemoryRecordSource source(record);
  RecordReader reader = TRY(RecordReader::open(source));
  TRY(reader.verify());
  RecordEncoder encoder(shared_codec(), reader.header());
  const Bytes& previous = sample_page(std::max(reader.header().page_size, kPageBytesMin));
  Bytes image(previous.size());
  while (const std::optional<EncodedPage> page = TRY(reader.next())) {
    (void)shared_codec().decode(page->encoding, page->bytes, previous, image);
    encoder.add_encoded(*page);  // checks the page's number
  }
  encoder.finish(reader.after());
  return encoder.take();
}

// Input: a record.
void fuzz_record(ByteView input) {
  (void)decode_record_header(input);
  Bytes record = copy_of(input);
  seal_record(record);
  check_round_trip(record, transcribe_record, [](const Bytes& bytes) { return bytes; });
}

Inputs record_seeds() {
  Inputs seeds;
  for (const uint32_t page_size : {512, 4096, 65536}) seeds.push_back(SampleDatabase(page_size).commit());
  RecordHeader drop;
  drop.flags = RecordHeader::kDrop;
  drop.database = DatabaseId{7};
  drop.txid_first = drop.txid_last = TxId{500};
  drop.group = 9;
  drop.group_members = {DatabaseId{7}, DatabaseId{8}};
  RecordEncoder encoder(shared_codec(), drop);
  encoder.finish(Checksum{});
  seeds.push_back(encoder.take());
  return seeds;
}

void seal_segment(Bytes& segment, bool records_too) {
  for (size_t at = 0; segment.size() - at >= kEnvelopeBytes;) {
    uint8_t* envelope = segment.data() + at;
    store_le64(envelope + kEnvelopeBytes - 8, XXH3_64bits_withSeed(envelope, kEnvelopeBytes - 8, at));
    at += kEnvelopeBytes;
    const uint64_t bytes = load_le64(envelope + 8);
    if (bytes > segment.size() - at) return;
    if (records_too) seal_record(MutableByteView(segment).subspan(at, bytes));
    at += bytes;
  }
}

Status read_whole_log(ChangeLog& log, size_t& entries) {
  const std::optional<Position> start = TRY(log.oldest_before());
  if (!start) return {};
  const std::unique_ptr<LogCursor> cursor = TRY(log.read_after(*start));
  for (; TRY(cursor->next()); ++entries) {
    RecordReader record = TRY(RecordReader::open(cursor->record()));
    TRY(record.verify());
    TRY(check_record_agrees(cursor->info(), record.header(), record.after()));
    const std::optional<LogEntryInfo> found = TRY(log.find(cursor->info().position.txid));
    if (!found || found->position != cursor->info().position) return Error(ErrorCode::kNotFound, "an entry is lost");
  }
  return {};
}

// Input: a byte of flags, then a segment. 1: the envelopes' hashes are made right; 2: the records' too; 4: a sound
// segment follows, so that opening the log does not check this one.
void fuzz_segment(ByteView input) {
  const uint8_t flags = take_byte(input);
  Bytes segment = copy_of(input);
  if (flags & 1) seal_segment(segment, flags & 2);
  MemoryFiles files;
  files.put("log/" + SegmentName{Epoch{1}, TxId{1}}.file(), segment);
  if (flags & 4) {
    static const Bytes later = sample_segment(3, 1);
    files.put("log/" + SegmentName{Epoch{1}, TxId{4}}.file(), later);
  }
  (void)inspect_log(files, "log", TxId{UINT64_MAX}, [](const LogEntryInfo&, RecordReader&) { return true; });
  const auto log = ChangeLog::open(files, "log", {}, std::nullopt, Log(null_log_sink()));
  if (!log.ok()) return;
  size_t entries = 0;
  const Status read = read_whole_log(*log.value(), entries);
  if (flags & 4) return;
  CHECK(read.ok());
  CHECK_EQ(entries != 0, log.value()->last().has_value());
  CHECK_LE(log.value()->size_bytes(), segment.size());
}

Inputs segment_seeds() {
  Inputs seeds;
  for (const uint8_t flags : {0, 1, 3, 7}) {
    for (const int entries : {1, 3}) seeds.push_back(with_first(flags, sample_segment(0, entries)));
  }
  return seeds;
}

Status load_part(SnapshotLoad& load, ByteView part) {
  const uint8_t kind = take_byte(part);
  if (kind == 'Z') return load.add_pages(TRY(unpack_snapshot_piece(part)));
  if (kind == 'P') {
    CHECK(unpack_snapshot_piece(pack_snapshot_piece(part).value()).value() == copy_of(part));
    return load.add_pages(part);
  }
  MemoryRecordSource record(part);
  return load.apply(record, shared_codec());
}

// Input: a byte that is odd if the copy builds on a database that is here, then parts that begin with a letter. Z: a
// packed piece; P: a piece; any other: a record. The sender's size is the largest that the wire allows.
void fuzz_snapshot(ByteView input) {
  static const SampleDatabase here(kPageBytesMin);
  MemoryFiles files;
  const std::unique_ptr<PageSums> sums = PageSums::open(files, "sums").value();
  const std::unique_ptr<SnapshotLoad> load =
      SnapshotLoad::create(files, {.path = "load", .id = SampleDatabase::kId, .start = here.position()}).value();
  if (take_byte(input) & 1) {
    for (Pgno pgno = 1; pgno <= here.size_pages(); ++pgno) sums->set(pgno, page_hash(pgno, here.page(pgno)));
    const auto read = [](Pgno pgno, MutableByteView page) {
      if (pgno <= here.size_pages()) std::copy_n(here.page(pgno).begin(), page.size(), page.begin());
      return Status();
    };
    load->build_on({kPageBytesMin, UINT32_MAX - 1, sums.get(), read}).value();
  }
  for (const Bytes& part : split(input)) {
    if (!load_part(*load, part).ok()) return;
  }
  load->set_target(load->position());
  if (!load->complete().ok()) return;
  // A copy that is complete has the content that its checksum names.
  Checksum sum;
  Bytes page(load->page_size());
  for (Pgno pgno = 1; pgno <= load->size_pages(); ++pgno) {
    CHECK(load->read_page(pgno, page).ok());
    sum ^= page_hash(pgno, page);
  }
  CHECK_EQ(sum, load->position().checksum);
}

Inputs snapshot_seeds() {
  SampleDatabase database(kPageBytesMin);
  const Bytes piece = database.piece();
  const Bytes first = with_first('R', database.commit());
  const Bytes later_piece = database.piece();
  const Bytes second = with_first('R', database.commit());
  const Bytes packed = with_first('Z', pack_snapshot_piece(piece).value());
  return {with_first(0, packed), with_first(0, join({packed, first, second})),
          with_first(0, join({with_first('P', database.piece()), first, second})),
          with_first(1, join({with_first('P', later_piece), first})), with_first(1, join({first, second}))};
}

}  // namespace

Targets changelog_targets() {
  return {{"page", page_seeds, fuzz_page},
          {"record", record_seeds, fuzz_record},
          {"segment", segment_seeds, fuzz_segment},
          {"snapshot", snapshot_seeds, fuzz_snapshot}};
}

}  // namespace litefs::fuzz
