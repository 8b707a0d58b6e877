// What the transactions after a mistake have done to its rows, as far as the backup has them. A row's present values
// cannot tell that: a new row may have got a freed id, and a later write may have set the mistake's value on purpose.
//
// Its memory grows with the rows that it finds, and with the deletions in tables that the mistake's rows refer to.
// Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>
#include <utility>

#include "history/past_walk.h"

namespace litefs::rows {

struct Mistake;

class LaterWrites {
 public:
  // `range` is the mistake's. Its reader and the mistake outlive this.
  LaterWrites(const PastRange& range, Mistake& mistake);
  LaterWrites(const LaterWrites&) = delete;
  LaterWrites& operator=(const LaterWrites&) = delete;

  // Reads the transactions that the reader knows of, and that no earlier call has read. kUnsupported: one of the
  // mistake's tables was dropped, renamed or redefined since.
  Status read_on(const RestoreProgress& progress);
  // Whether exactly the transactions up to that position have been read.
  bool has_reached(const Position& live) const { return live.txid == last_.txid && live.checksum == last_.checksum; }
  // Frees the scratch copy of the database. No read_on() may follow.
  void end_reading() { walk_ = nullptr; }

  // Why reversing this pair of versions (mistake.h) would overwrite a later write, or give the row another parent.
  // Empty: it would not.
  std::string obstacle(const TableLayout& table, const Row* before, const Row* after) const;

 private:
  struct FreedId {
    size_t columns = 0;  // these two are of the row that had it
    size_t row_hash = 0;
    TxId taken_by{};  // 0: no other row has got it
  };
  struct Parent {
    std::string key_name;
    std::unordered_map<int64_t, FreedId> freed;
  };

  Status take(TxId txid, const PageChange& change);
  void note_parent(const RowChange& change, TxId txid);
  Status note_write(size_t index, const RowChange& change, TxId txid);

  Mistake& mistake_;
  const TxId mistake_end_;
  PastRange range_;
  std::map<std::string, size_t> indexes_;  // of the mistake's tables that it has not dropped
  Decoder decoder_;
  PastVisitor visitor_;
  ResumableWalk walk_;
  Position last_;
  std::map<std::pair<std::string, std::string>, TxId> written_;  // by table and key
  std::map<std::string, Parent> parents_;                        // by name, in lower case
};

}  // namespace litefs::rows
