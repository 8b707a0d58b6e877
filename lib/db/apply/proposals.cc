#include "db/apply/proposals.h"

#include <algorithm>

#include "sqlite/whole_database.h"

namespace litefs {

RecordHeader Proposals::next_header(Epoch epoch) {
  const Position position = state_.current().position;
  RecordHeader header;
  header.database = state_.control().id;
  header.page_size = state_.control().page_size;
  header.epoch = epoch;
  header.txid_first = header.txid_last = TxId{position.txid.value + 1};
  header.wall_ms = state_.env.clock.wall_ms();
  header.before = position.checksum;
  header.origin = state_.env.node;
  return header;
}

Result<Bytes> Proposals::record_of(ByteView proposal, Epoch epoch, uint64_t turn) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  MemoryRecordSource source(proposal);
  RecordReader reader = TRY(RecordReader::open(source));
  TRY(reader.verify());
  const RecordHeader& given = reader.header();
  const Pgno size_before = state_.current().size_pages;
  RecordHeader header = next_header(epoch);
  if (!files_.writer || state_.received() != state_.current().position || given.flags != 0 ||
      given.database != header.database || given.page_size != header.page_size || given.txid_last != header.txid_last ||
      given.before != header.before) {
    return Error(ErrorCode::kInvalid, "it does not build on " + position_text(state_.current().position));
  }
  header.size_after = given.size_after;
  header.turn = turn;
  RecordEncoder encoder(applier_.codec(), header);
  Checksum after = header.before;
  Bytes page(header.page_size), previous(header.page_size);
  uint64_t size_reached = size_before;
  while (const std::optional<EncodedPage> next = TRY(reader.next())) {
    const bool is_new = next->pgno > size_before;
    const bool has_base = !is_new && (next->encoding == PageEncoding::kPatch || next->encoding == PageEncoding::kDelta);
    if (has_base) TRY(files_.writer->read_page(next->pgno, previous));
    if (has_base && next->pgno == 1) mask_local_bytes(previous);
    TRY(applier_.codec().decode(next->encoding, next->bytes, has_base ? ByteView(previous) : ByteView(), page));
    if (page_hash(next->pgno, page) != next->hash)
      return Error(ErrorCode::kCorrupt, "its page " + std::to_string(next->pgno) + " does not meet its hash");
    after ^= is_new ? Checksum() : state_.sums().get(next->pgno);
    after ^= next->hash;
    size_reached += is_new ? 1 : 0;
    encoder.add_encoded(*next);
  }
  const Pgno lock_pgno = lock_page(header.page_size);
  size_reached += lock_pgno > size_before && lock_pgno <= header.size_after ? 1 : 0;
  for (Pgno pgno = size_before; pgno > header.size_after; --pgno) after ^= state_.sums().get(pgno);
  if (after != reader.after() || header.size_after > size_reached || header.size_after == 0)
    return Error(ErrorCode::kCorrupt, "its pages do not add up to its checksum and its size");
  encoder.finish(after);
  return encoder.take();
}

Result<Proposals::Successor> Proposals::successor_of(const Position& base) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  Error none(ErrorCode::kNotFound, "this primary has not got it, though a former one may have");
  if (state_.current().position.txid <= base.txid) return none;
  const std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(base));
  // A compacted record, as from a backup, does not say who has made its parts.
  if (!TRY(cursor->next()) || cursor->info().txid_first != cursor->info().position.txid) return none;
  return Successor{cursor->info().position, TRY(read_record_header(cursor->record())).turn};
}

Result<Bytes> Proposals::creation(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (state_.current().size_pages != 0 || state_.received() != state_.current().position)
    return Error(ErrorCode::kExists, "it exists already");
  state_.give_id();
  RecordHeader header = next_header(epoch);
  header.flags = RecordHeader::kCreate;
  header.page_size = kNewPageSize;
  header.size_after = 1;
  const Bytes page = empty_first_page();
  RecordEncoder encoder(applier_.codec(), header);
  encoder.add_page(1, page, page_hash(1, page), ByteView());
  encoder.finish(page_hash(1, page));
  return encoder.take();
}

}  // namespace litefs
