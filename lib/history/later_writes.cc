#include "history/later_writes.h"

#include "base/text.h"
#include "history/mistake.h"

namespace litefs::rows {
namespace {

// If a new table takes the name in the same transaction, the decoder sees only changed rows.
Status check_not_renamed(const Schema& before, const Schema& after, const std::map<std::string, size_t>& tables) {
  for (const auto& [rowid, object] : before.objects) {
    const auto now = after.objects.find(rowid);
    if (!object.is_stored_table() || !tables.contains(object.name) || now == after.objects.end()) continue;
    if (now->second.is_stored_table() && !before.find("table", now->second.name))
      return refuse_table(object.name, "it was renamed to " + now->second.name);
  }
  return {};
}

}  // namespace

LaterWrites::LaterWrites(const PastRange& range, Mistake& mistake)
    : mistake_(mistake),
      mistake_end_(range.until.txid.value_or(TxId())),
      range_(range),
      decoder_({.takes = [this](const Schema&, const std::string& table) {
        return indexes_.contains(table) || parents_.contains(lower_case(table));
      }}) {
  for (const Mistake::Table& table : mistake.tables) {
    if (!table.is_dropped) indexes_[table.layout.name()] = &table - mistake.tables.data();
    for (const ForeignKey& key : table.layout.foreign_keys()) parents_[key.parent];
  }
  // The walk begins before the mistake, which may itself have freed the ids of parents.
  range_.until = {};
  range_.tables.clear();
  visitor_.take = [this](const PastTransaction& at, const PageChange& change) {
    return take(at.position.txid, change);
  };
}

Status LaterWrites::read_on(const RestoreProgress& progress) {
  range_.progress = progress;
  if (!walk_) walk_ = TRY(resumable_walk(range_, decoder_, visitor_));
  last_ = TRY(walk_()).last;
  return {};
}

Status LaterWrites::take(TxId txid, const PageChange& change) {
  const auto is_later = [&](const TableLayout& table) {
    return txid > mistake_end_ && indexes_.contains(table.name());
  };
  const auto take_table = [&](const TableChange& table) -> Status {
    if (table.kind != TableChange::Kind::kDropped || !is_later(table.table)) return {};
    return refuse_table(table.table.name(),
                        "transaction " + short_txid(txid) + " has dropped, renamed or redefined it");
  };
  const auto take_row = [&](const RowChange& row) {
    note_parent(row, txid);
    return is_later(row.table) ? note_write(indexes_[row.table.name()], row, txid) : Status();
  };
  const auto warn_of_parent = [&](const TableLayout& table) {
    range_.warn("ids of parent rows may have been used again, as " + table.readable().error().message());
    return Status();
  };
  const std::shared_ptr<const Schema> former = decoder_.schema();
  TRY(decoder_.decode(change, {.table = take_table, .row = take_row, .unreadable = warn_of_parent}));
  return decoder_.schema() == former ? Status() : check_not_renamed(*former, *decoder_.schema(), indexes_);
}

// SQLite gives out only rowids again by itself. A row that returns as it was, as after an undo, is the same parent.
void LaterWrites::note_parent(const RowChange& change, TxId txid) {
  const TableLayout& table = change.table;
  const auto parent = parents_.find(lower_case(table.name()));
  if (parent == parents_.end() || !table.has_rowid() || table.has_hidden_rowid() || (change.before && change.after))
    return;
  parent->second.key_name = lower_case(table.columns()[table.key()[0]].name);
  const auto freed = parent->second.freed.find(change.rowid);
  const auto hash_of = [](Row row, size_t columns) {
    row.resize(columns);
    return std::hash<std::string>()(pack_row(row));
  };
  if (change.before) {
    parent->second.freed.emplace(change.rowid,
                                 FreedId{change.before->size(), hash_of(*change.before, change.before->size())});
  } else if (freed != parent->second.freed.end()) {
    freed->second.taken_by = hash_of(*change.after, freed->second.columns) == freed->second.row_hash ? TxId() : txid;
  }
}

Status LaterWrites::note_write(size_t index, const RowChange& change, TxId txid) {
  const TableLayout& table = mistake_.tables[index].layout;
  const std::string old_key = change.before ? key_of_version(table, *change.before, change.rowid) : "";
  const std::string new_key = change.after ? key_of_version(table, *change.after, change.rowid) : "";
  const auto note = [&](const std::string& key, const Row* before, const Row* after) {
    // Two updates of one row meet only in a column that both have changed.
    const bool are_updates = before && after && old_key == new_key;
    bool meet = !are_updates;
    for (size_t i = 0; are_updates && i < table.columns().size(); ++i) {
      meet = meet || (!table.columns()[i].is_generated && (*before)[i] != (*after)[i] &&
                      (*change.before)[i] != (*change.after)[i]);
    }
    if (meet) written_[{table.name(), key}] = txid;
    return Status();
  };
  if (change.before) TRY(mistake_.versions.find(static_cast<int64_t>(index), old_key, note));
  return change.after && new_key != old_key ? mistake_.versions.find(static_cast<int64_t>(index), new_key, note)
                                            : Status();
}

std::string LaterWrites::obstacle(const TableLayout& table, const Row* before, const Row* after) const {
  const Row& version = before ? *before : *after;
  if (!written_.empty()) {
    const auto written = written_.find({table.name(), key_of_version(table, version, rowid_of(version))});
    if (written != written_.end()) return "transaction " + short_txid(written->second) + " has written it since";
  }
  for (const ForeignKey& key : table.foreign_keys()) {
    const Value& id = version[key.column];
    if (!before || id.type != Value::Type::kInteger || (after && (*after)[key.column] == id)) continue;
    const Parent& parent = parents_.at(key.parent);
    const auto freed = parent.freed.find(id.number);
    const bool names_id = key.parent_column.empty() || key.parent_column == parent.key_name;
    if (!names_id || freed == parent.freed.end() || freed->second.taken_by == TxId()) continue;
    return "its parent " + key.parent + ":" + std::to_string(id.number) + " is another row since transaction " +
           short_txid(freed->second.taken_by);
  }
  return "";
}

}  // namespace litefs::rows
