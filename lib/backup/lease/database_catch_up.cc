#include "backup/lease/database_catch_up.h"

#include <algorithm>

#include "backup/read/parallel.h"
#include "backup/read/replay.h"
#include "changelog/page_ranges.h"
#include "db/apply/incoming_records.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

constexpr size_t kCatchUpSectionsMax = 64;
// So much is in memory at a time.
constexpr uint64_t kCatchUpBytesMax = 4u << 20;

using Sections = std::span<const Section>;

Status apply_large_record(Database& database, const Section& section, PieceFetcher& fetcher) {
  const auto append_all = [&]() -> Status {
    for (const PieceRef& piece : section.pieces) TRY(database.records().append_large(TRY(fetcher.fetch(piece))));
    return {};
  };
  TRY(database.records().begin_large());
  Status appended = append_all();
  if (appended.ok()) return database.records().finish_large();
  database.records().abort_large();
  return appended;
}

Status apply_entries(Database& database, Sections sections, PieceFetcher& fetcher) {
  std::vector<Bytes> contents(sections.size());
  TRY(run_in_parallel(fetcher.environment().runtime, {sections.size(), PieceFetcher::kRequestsMax},
                      [&](size_t i) -> Status {
                        contents[i] = TRY(fetcher.fetch(sections[i].pieces.front()));
                        return {};
                      }));
  const TxId here = database.info().received.txid;
  std::vector<Bytes> records;
  for (size_t i = 0; i < sections.size(); ++i) {
    for (ByteReader in(contents[i], "a section of records"); !in.at_end();) {
      const ByteView record = TRY(read_entry(in)).record;
      const TxId txid = TRY(decode_record_header(record)).txid_last;
      if (txid > here && txid >= sections[i].first && txid <= sections[i].last.txid)
        records.emplace_back(record.begin(), record.end());
    }
  }
  return database.records().apply(records);
}

Status apply_sections(Database& database, Sections sections, PieceFetcher& fetcher) {
  while (!sections.empty()) {
    size_t count = 0;
    for (uint64_t bytes = 0; count < std::min(sections.size(), kCatchUpSectionsMax); ++count) {
      if (bytes >= kCatchUpBytesMax || sections[count].is_large()) break;
      bytes += sections[count].content_bytes;
    }
    TRY(count == 0 ? apply_large_record(database, sections.front(), fetcher)
                   : apply_entries(database, sections.first(count), fetcher));
    sections = sections.subspan(std::max<size_t>(count, 1));
  }
  return {};
}

// kDiverged: no records lead from the database's position to the backup's newest.
Status apply_records(Database& database, const std::vector<Timeline>& timelines, PieceFetcher& fetcher) {
  Error elsewhere(ErrorCode::kDiverged, "the backup does not lead on from its position");
  const Position here = database.info().received;
  auto first = std::prev(timelines.end());
  // A deletion and a creation are records too.
  while (!first->contains(here) && first != timelines.begin() && first->has_creation &&
         std::prev(first)->last() == first->start)
    --first;
  if (here == Position() || !first->contains(here)) return elsewhere;
  for (auto timeline = first; timeline != timelines.end(); ++timeline) {
    const auto next = timeline->section_after(here.txid);
    TRY(apply_sections(database, {next, timeline->sections.end()}, fetcher));
  }
  if (database.info().received != timelines.back().last()) return elsewhere;
  return database.records().apply({});  // a quorum may have been waiting for the last ones
}

Status add_ranges(Database& database, const Replay& replay) {
  const PastDatabase::Info& info = replay.info();
  const auto add = [&](uint32_t range, ByteView pages, Checksum) {
    Bytes piece;
    ByteWriter out(piece);
    out.le32(info.page_size);
    for (Pgno pgno = first_page_of(range); !pages.empty(); ++pgno, pages = pages.subspan(info.page_size)) {
      if (pgno == lock_page(info.page_size)) continue;
      out.le32(pgno);
      out.bytes(pages.first(info.page_size));
      if (pgno == 1) mask_local_bytes(MutableByteView(piece).last(info.page_size));
    }
    return database.snapshot().add_pages(piece);
  };
  const uint32_t ranges = ranges_of(info.size_pages);
  const auto at_once = static_cast<uint32_t>(std::max<uint64_t>(1, kCatchUpBytesMax / kRangePages / info.page_size));
  for (uint32_t first = 0; first < ranges; first += at_once)
    TRY(replay.make({first, std::min(at_once, ranges - first)}, add));
  return {};
}

Status load_copy(Database& database, const BackupCatalog& catalog, PieceFetcher& fetcher) {
  const Timeline& newest = *catalog.last_timeline(database.name());
  if (!newest.first) return Error(ErrorCode::kNotFound, "the backup has no complete snapshot of it yet");
  std::unique_ptr<Replay> replay;
  if (newest.size_pages != 0)
    replay = TRY(Replay::load(fetcher, TRY(plan_restore(catalog, "", database.name(), {})), nullptr));
  // What has been erased must not stay here as a lost state.
  const bool is_erased = newest.is_erased() && database.info().received.txid < newest.last().txid;
  const char* const why_kept = is_erased ? "" : "the backup does not lead on from its position";
  const auto load = [&]() -> Status {
    TRY(database.snapshot().begin({.id = catalog.databases.at(database.name()).id,
                                   .start = newest.last(),
                                   .total_bytes = uint64_t{newest.size_pages} * newest.page_size,
                                   .page_size = newest.page_size,
                                   .size_pages = newest.size_pages,
                                   .preserve_reason = why_kept}));
    if (replay) TRY(add_ranges(database, *replay));
    return database.snapshot().end(newest.last());
  };
  Status loaded = load();
  if (!loaded.ok()) database.snapshot().abort();
  return loaded;
}

}  // namespace

bool is_ahead_of_backup(Database& database, const Timeline* stored) {
  const DatabaseInfo info = database.info();
  if (!stored) return info.size_pages != 0;
  const Position& last = stored->last();
  if (info.diverged) {
    const Position& real = info.diverged->last_real;
    return info.diverged->has_commits && (real == last || (last.before(real) && last.txid < real.txid));
  }
  // A later epoch alone does not do: a primary after that one may have uploaded what an earlier one had left to it.
  return info.received.epoch >= last.epoch && info.received.txid > last.txid &&
         !database.history().went_elsewhere(info.received, last);
}

bool has_state(const BackupCatalog& catalog, const std::string& name, const Position& position) {
  const auto stored = catalog.databases.find(name);
  return stored != catalog.databases.end() &&
         std::ranges::any_of(stored->second.timelines, [&](const Timeline& one) { return one.contains(position); });
}

Status catch_up_database(Database& database, const BackupCatalog& catalog, PieceFetcher& fetcher) {
  // A primary may have left something in part.
  database.snapshot().abort();
  database.records().abort_large();
  const auto stored = catalog.databases.find(database.name());
  if (stored == catalog.databases.end()) return database.divergence().archive_and_remove("the backup does not have it");
  if (const auto& permissions = stored->second.permissions) database.take_permissions(*permissions);
  Status applied = apply_records(database, stored->second.timelines, fetcher);
  if (applied.ok() || applied.error().code() != ErrorCode::kDiverged) return applied;
  return load_copy(database, catalog, fetcher);
}

}  // namespace litefs
