// Reads one database's committed records for the backup, from where the store's history of it ends. If the log does not
// lead on from there, it begins a new timeline. It holds the log from the stored position on.
//
// Thread rule: the thread that stores packs.
#pragma once

#include "backup/write/data_writer.h"
#include "db/database.h"
#include "db/state/history.h"

namespace litefs {

// What the feeds share while one pack is made.
struct FeedRound {
  BackupRun& run;
  DataWriter& large_records;
  std::vector<CatalogEdit>& edits;
  int64_t room_bytes = 0;     // for further records
  bool is_first = false;      // of the run
  bool has_progress = false;  // something was read
};

class DatabaseFeed {
 public:
  struct Record {
    RecordHeader header;
    Position before;
    Position after;
    int64_t time_ms = 0;  // in the backup
    uint64_t size_bytes = 0;
    Bytes bytes;  // empty: it is large, and in these:
    std::vector<PieceRef> pieces;
    std::vector<ObjectBytes> objects;
  };

  explicit DatabaseFeed(std::shared_ptr<Database> database) : database_(std::move(database)) {}
  ~DatabaseFeed() { database_->history().release(History::kBackupHold); }
  DatabaseFeed(const DatabaseFeed&) = delete;
  DatabaseFeed& operator=(const DatabaseFeed&) = delete;

  Database& database() const { return *database_; }

  // Lets the record of a commit that waits for the backup count as committed (db/capture/prepared_commit.h).
  void admit_prepared(const Position& position) { prepared_ = position; }
  // Adds to pending() while the round has room. `is_awaited`: a group waits for this database, which gets some room in
  // any case.
  Status read(FeedRound& round, bool is_awaited);
  // Oldest first.
  std::vector<Record>& pending() { return pending_; }
  // The position after the last pending record.
  const Position& read_position() const { return read_; }
  // Whether the last read() has left committed records in the log.
  bool has_more() const { return has_more_; }
  bool has_failed() const { return has_failed_; }
  // The lowest number of the data objects that it has stored for a later pack. UINT64_MAX: there is none.
  uint64_t first_unnamed_object() const;
  // No further record may have an earlier time.
  int64_t time_floor_ms() const { return floor_ms_; }

  // Takes the first records out of pending(), for a pack.
  std::vector<Record> take(size_t count);
  // To be called when what was taken is stored. Answers the position through which the store has the database's
  // history; nothing: that is not known yet.
  std::optional<Position> hold_log();
  void close_cursor();

 private:
  Position read_end() const;
  void attach(FeedRound& round, const DatabaseInfo& info);
  Status reattach(FeedRound& round);
  void skip_to_present(FeedRound& round, Timeline::Begin begin);
  void begin_at(const Position& position, bool exists);
  Status read_log(FeedRound& round, bool is_awaited);
  Status read_record(FeedRound& round);
  Status store_large(FeedRound& round);
  void add_pending(Record record);

  const std::shared_ptr<Database> database_;
  std::unique_ptr<LogCursor> cursor_;
  std::vector<Record> pending_;
  std::optional<Record> large_;  // the cursor's record, while its pieces are being stored
  Position read_;
  Position taken_;
  Position prepared_;
  int64_t floor_ms_ = 0;
  bool is_attached_ = false;
  bool is_confirmed_ = false;  // `taken_` is known to be a position of this database
  bool exists_ = false;        // at `read_`
  bool is_lost_ = false;       // the log does not lead on from `read_`
  bool has_more_ = false;
  bool has_failed_ = false;
};

}  // namespace litefs
