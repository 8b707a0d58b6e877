#include "web/event_replay.h"

#include "db/state/history.h"

namespace litefs {
namespace {

constexpr size_t kReplayPartMax = 1000;

bool may_be_at(const Position& position, const Position& seen) {
  return position.txid == seen.txid && (seen.checksum == Checksum() || position.checksum == seen.checksum);
}

}  // namespace

EventReplay::Part EventReplay::read(Database* database, const Position& seen, bool may_come, int64_t wall_ms) {
  const DatabaseInfo info = database ? database->info() : DatabaseInfo();
  Part part{.present = info.position};
  if (may_be_at(info.position, seen) || (info.position.txid < seen.txid && may_come)) return part;
  if (info.position.txid <= seen.txid || !read_log(*database, seen, part).ok()) {
    cursor_.reset();
    part.transactions.push_back({info.position, info.page_size, info.size_pages, wall_ms, true});
  }
  return part;
}

// No further than the position: what the log has beyond that is not applied, or not committed.
Status EventReplay::read_log(Database& database, const Position& seen, Part& part) {
  const Error missing(ErrorCode::kNotFound, "the change log does not have it");
  if (!cursor_) {
    const std::optional<LogEntryInfo> next = database.history().find(TxId{seen.txid.value + 1});
    if (!next) return missing;
    const Position before{next->before_epoch, TxId{next->txid_first.value - 1}, next->before};
    if (!may_be_at(before, seen)) return missing;
    cursor_ = TRY(database.history().read_after(before));
  }
  do {
    if (!TRY(cursor_->next())) return missing;
    const RecordReader record = TRY(RecordReader::open(cursor_->record()));
    part.transactions.push_back(TransactionInfo::of(record.header(), cursor_->info().position));
  } while (cursor_->info().position.txid < part.present.txid && part.transactions.size() < kReplayPartMax);
  return {};
}

}  // namespace litefs
