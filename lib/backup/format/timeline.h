// What a backup has of one database (docs/internals/backup.md section 1). Times are milliseconds since 1970.
// Thread rule: plain values.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "backup/format/object_id.h"
#include "base/bytes.h"
#include "base/types.h"

namespace litefs {

// Change records of one epoch that follow each other.
struct Section {
  // A section ends once it has this much, and a record that is larger is cut into pieces of this size.
  static constexpr size_t kContentBytes = 4u << 20;

  TxId first;
  Position last;  // the piece may hold later records, which do not count
  int64_t first_ms = 0;
  int64_t last_ms = 0;
  uint64_t content_bytes = 0;
  std::vector<PieceRef> pieces;  // one with entries (append_entry()), or several with the bytes of one large record

  bool is_large() const { return pieces.size() > 1; }
};

struct SectionEntry {
  uint64_t delay_ms = 0;  // what the backup adds to the record's own time, so that times do not fall
  ByteView record;
};
void append_entry(Bytes& content, const SectionEntry& entry);
Result<SectionEntry> read_entry(ByteReader& content);

// A fuzzy copy of all pages. The records after `first`, up to `consistent`, make it one state.
struct BackupSnapshot {
  Position first;
  Position consistent;
  int64_t time_ms = 0;               // not before the time of `consistent`
  Pgno size_pages = 0;               // at `consistent`
  PieceRef table;                    // of its ranges
  std::vector<ObjectBytes> objects;  // that hold the table and the ranges
};

// 256 pages of a snapshot (changelog/page_ranges.h). The piece leaves out pages at its end that the database lacked.
struct StoredRange {
  Checksum sum;
  PieceRef piece;
};

struct Moment {
  Position position;
  int64_t time_ms = 0;
};

// States that follow each other without a break, with one page size.
struct Timeline {
  enum class Begin : uint8_t { kCreated, kSnapshot, kFailover, kGap };

  Begin begin = Begin::kCreated;
  Position start;               // before the first section
  bool has_creation = false;    // the first record holds every page
  std::optional<Moment> first;  // the oldest state that can be restored; nothing: it waits for a snapshot
  int64_t last_ms = 0;          // no time in it is later
  uint32_t page_size = 0;
  Pgno size_pages = 0;  // at last(); 0: the database is deleted, and no record follows
  std::vector<BackupSnapshot> snapshots;
  std::vector<Section> sections;

  const Position& last() const { return sections.empty() ? start : sections.back().last; }
  // Whether it stands for an erased history (backup/write/retention.h).
  bool is_erased() const { return size_pages == 0 && first && first->time_ms == 0; }
  // Whether a transaction of this epoch and TXID is in it, or is its start. The checksum is not compared.
  bool contains(const Position& position) const;
  // The first section that has a transaction after `txid`.
  std::vector<Section>::const_iterator section_after(TxId txid) const;
  // The newest snapshot from which this transaction can be reached; null: there is none.
  const BackupSnapshot* snapshot_for(TxId txid) const;
  // Removes all that only states before this snapshot, which is one of `snapshots`, need.
  void drop_before(const BackupSnapshot& snapshot);
  // Calls `use` for each snapshot's objects and each section's pieces. An object may come many times.
  void for_each_use(const std::function<void(const ObjectBytes&)>& use) const;
  // The same for only those that the newest state needs.
  void for_each_newest_use(const std::function<void(ObjectId)>& use) const;
};

struct DatabaseBackup {
  DatabaseId id;
  std::optional<Permissions> permissions;
  std::vector<Timeline> timelines;  // oldest first. Only the last one grows, and only that may lack `first`
};

}  // namespace litefs
