// Leads a decoder through a range of a database's transactions in the backup.
//
// It follows the history that leads to the range's end, and so leaves out what a failover has undone. It restores one
// state, and applies the records after it. Where no record leads on, as across a gap, it restores the other side.
//
// Thread rule: one thread that may block.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "backup/read/backup_reader.h"
#include "rows/decoder.h"

namespace litefs::rows {

struct PastRange {
  FileSystem& files;
  BackupReader& reader;
  std::string scratch_dir;
  RestoreProgress progress;
  std::string name;
  RestorePoint since{};  // the state before the first transaction; without time and TXID, the oldest one
  RestorePoint until{};
  std::vector<std::string> tables{};  // empty: all
  std::function<void(const std::string&)> warn{};

  // Whether the table is among `tables`, or holds the data of a virtual table that is.
  bool takes(const Schema& schema, const std::string& table) const;
};

struct TxRange {
  TxId first;
  RestorePoint last;  // it has a TXID
};

struct PastTransaction {
  Position position;
  int64_t time_ms = 0;
  bool is_gap = false;     // it stands for transactions before it too, which the backup lacks
  bool is_merged = false;  // its record may hold several commits, as after a node's downtime
};

struct WalkedRange {
  bool is_lost = false;                // a failover has undone its last transaction
  std::set<std::string> companions{};  // other databases that its transactions have changed too
  Position last{};
  Pages last_state{};  // only of a resumable walk, until its next step
};

struct PastVisitor {
  // False: all transactions of the range are given as one.
  bool takes_each = true;
  // Each of these is given as one. They must be in the newest history. Only they have companions.
  std::vector<TxRange> joined{};
  // It is to have the decoder decode the change.
  std::function<Status(const PastTransaction&, const PageChange&)> take;
};

// kInvalid: the backup does not have the range, a TXID has two meanings, or one of `tables` never existed in the range.
Result<WalkedRange> walk_past(const PastRange& range, Decoder& decoder, const PastVisitor& visitor);

// The same in steps: each call walks on to the range's end, as the reader knows it then. It refers to the arguments.
using ResumableWalk = std::function<Result<WalkedRange>()>;
Result<ResumableWalk> resumable_walk(const PastRange& range, Decoder& decoder, const PastVisitor& visitor);

// In hex, without leading zeros.
std::string short_txid(TxId txid);

}  // namespace litefs::rows
