// Reads the transactions that are to be undone, and all later ones, from the backup into a Mistake. Each range of the
// former counts with its net effect. later_writes.h has the rules for rows; this has those for the schema.
//
// Its memory grows with the changes in tables that foreign keys refer to. Thread rule: one thread at a time.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "history/computed_values.h"
#include "history/later_reads.h"
#include "history/later_writes.h"
#include "history/past_walk.h"
#include "history/rtree_rows.h"

namespace litefs::rows {

class MistakeReader {
 public:
  // `mistakes` are in order, and at least one. The range's reader and the mistake outlive this.
  MistakeReader(PastRange range, const std::vector<TxRange>& mistakes, Mistake& mistake);
  MistakeReader(const MistakeReader&) = delete;
  MistakeReader& operator=(const MistakeReader&) = delete;

  // Reads the transactions that the reader knows of, and that no earlier call has read. kUnsupported: the mistake has
  // changed the schema other than by dropping tables or columns, or one of its tables cannot take its rows any more.
  Status read_on(const RestoreProgress& progress);
  // Whether exactly the transactions up to that position have been read.
  bool has_reached(const Position& live) const { return live.txid == last_.txid && live.checksum == last_.checksum; }
  // Frees the scratch copy of the database. No read_on() may follow.
  void end_reading() { walk_ = nullptr; }

 private:
  Status take(const Position& at, const PageChange& change);
  Status learn(const Schema& schema);
  bool is_chosen(const std::string& table) const;
  bool is_followed(const Schema& schema, const std::string& table) const;
  Mistake::Table* find(const std::string& table);
  Mistake::Table& add_table(const TableLayout& layout);
  Status take_table(const TableChange& change);
  Status begin_rows(const TableLayout& layout);
  Status take_row(const RowChange& change);
  Status check_stored_columns(const RowChange& change);
  Status check_indexes(const Pages& state, const std::string& name);
  void note_sequence(const RowChange& change);
  void note_parent(const RowChange& change);
  void note_freed_id(Mistake::Parent& parent, const RowChange& change);
  Status end_mistake(const PageChange& change);
  Status check_mistaken_schema();
  Status survey(const PageChange& change);
  Status end_later(const PageChange& change);

  PastRange range_;
  Mistake& mistake_;
  LaterReads reads_{mistake_};
  LaterWrites later_{mistake_, reads_};
  RtreeRows rtrees_;
  Decoder decoder_{{}};
  PastVisitor visitor_;
  ResumableWalk walk_;
  Position last_;
  std::set<std::string> changed_;                    // the tables that mistakes have changed, chosen or not
  std::map<std::string, StoredColumnCheck> stored_;  // for the tables of which old rows may be written

  // Of the transaction at hand:
  TxId txid_;
  bool is_mistake_ = false;
  std::shared_ptr<const Schema> before_;
  std::set<std::string> written_;        // tables, with virtual ones in place of their parts
  const TableLayout* layout_ = nullptr;  // these three are of its last row
  Mistake::Table* table_ = nullptr;
  const SchemaObject* rtree_ = nullptr;
};

}  // namespace litefs::rows
