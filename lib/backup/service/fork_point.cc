#include "backup/service/fork_point.h"

#include <algorithm>

#include "db/state/history.h"

namespace litefs {
namespace {

// A data directory that was put back to an older state can give an epoch and a TXID a second meaning. So the stored
// record decides, by its checksum.
Result<std::optional<ForkPoint>> confirm_fork(const Position& position, const Timeline& timeline,
                                              PieceFetcher& fetcher) {
  for (const BackupSnapshot& snapshot : timeline.snapshots) {
    if (snapshot.consistent == position) return std::optional(ForkPoint{position, snapshot.size_pages});
  }
  const auto section = timeline.section_after(TxId{position.txid.value - 1});
  if (position.txid <= timeline.start.txid || section->is_large()) return std::optional<ForkPoint>();
  const Bytes content = TRY(fetcher.fetch(section->pieces.front()));
  for (ByteReader in(content, "a section of records"); !in.at_end();) {
    MemoryRecordSource record(TRY(read_entry(in)).record);
    const RecordReader reader = TRY(RecordReader::open(record));
    if (reader.header().txid_last == position.txid && reader.after() == position.checksum) {
      return std::optional(ForkPoint{position, reader.header().size_after});
    }
  }
  return std::optional<ForkPoint>();
}

}  // namespace

Result<std::optional<ForkPoint>> find_fork_point(Database& database, const Timeline& timeline, PieceFetcher& fetcher) {
  if (!timeline.first) return std::optional<ForkPoint>();
  const Position now = database.position();
  const Position oldest = TRY(database.history().oldest()).value_or(now);
  const auto position_at = [&](uint64_t txid) {
    if (txid == oldest.txid.value) return oldest;
    const std::optional<LogEntryInfo> entry = database.history().find(TxId{txid});
    return entry ? entry->position : Position();
  };
  const TxId restorable = timeline.has_creation        ? TxId{timeline.start.txid.value + 1}
                          : timeline.snapshots.empty() ? timeline.last().txid
                                                       : timeline.snapshots.front().consistent.txid;
  std::optional<Position> shared;
  for (uint64_t low = std::max(oldest.txid, restorable).value, end = std::min(now.txid, timeline.last().txid).value + 1;
       low < end;) {
    const uint64_t middle = low + (end - low) / 2;
    const Position position = position_at(middle);
    if (position.txid.value == middle && timeline.contains(position)) {
      shared = position;
      low = middle + 1;
    } else {
      end = middle;
    }
  }
  if (!shared || shared->txid == timeline.last().txid) return std::optional<ForkPoint>();
  Result<std::optional<ForkPoint>> fork = confirm_fork(*shared, timeline, fetcher);
  // If the object is not sound, a snapshot is the way on.
  if (!fork.ok() && fetcher.take_faulty()) return std::optional<ForkPoint>();
  return fork;
}

}  // namespace litefs
