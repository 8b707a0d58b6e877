#include "history/mistake_reader.h"

#include <algorithm>

#include "base/text.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

using TableKind = Mistake::Table::Kind;

constexpr const char* kSequenceTable = "sqlite_sequence";
constexpr size_t kSchemaCookieOffset = 40;

Result<uint32_t> schema_cookie_of(const Pages& pages) {
  if (pages.size_pages == 0) return 0u;
  Bytes page(pages.page_size);
  TRY(pages.read(1, page));
  return load_be32(&page[kSchemaCookieOffset]);
}

Error refuse_change_of(const SchemaObject& object) {
  return refuse_table(object.table, "the schema was changed: the " + object.type + " " + object.name);
}

bool lacks_column(const TableLayout& table, const Column& column) {
  return std::ranges::count(table.columns(), column.name, &Column::name) == 0;
}

// Whether `whole` has the key and all columns of `part`.
bool has_columns_of(const TableLayout& whole, const TableLayout& part) {
  const auto name_in = [](const TableLayout& table) { return [&table](size_t i) { return table.columns()[i].name; }; };
  return whole.has_rowid() == part.has_rowid() &&
         std::ranges::equal(whole.key(), part.key(), {}, name_in(whole), name_in(part)) &&
         std::ranges::none_of(part.columns(), [&](const Column& column) { return lacks_column(whole, column); });
}

// The name of the table, or of the virtual table that it is a part of.
std::string owner_name(const Schema& schema, const std::string& table) {
  const SchemaObject* const owner = schema.owner_of(table);
  return lower_case(owner ? owner->name : table);
}

}  // namespace

MistakeReader::MistakeReader(PastRange range, const std::vector<TxRange>& mistakes, Mistake& mistake)
    : range_(std::move(range)), mistake_(mistake), txid_{mistakes.front().first.value - 1} {
  range_.since = {.txid = txid_};
  range_.until = {};
  visitor_.joined = mistakes;
  visitor_.take = [this](const PastTransaction& at, const PageChange& change) { return take(at.position, change); };
}

Status MistakeReader::read_on(const RestoreProgress& progress) {
  range_.progress = progress;
  const bool is_first = !walk_;
  if (is_first) {
    mistake_.versions = TRY(RowPairs::create());
    walk_ = TRY(resumable_walk(range_, decoder_, visitor_));
  }
  const WalkedRange walked = TRY(walk_());
  for (const std::string& other : walked.companions)
    range_.warn("the same transaction has changed " + other + ", which needs an undo of its own");
  last_ = walked.last;
  // Only once, as applications may wait for a later call.
  if (!is_first) return {};
  for (const auto& [name, table] : mistake_.tables) TRY(check_indexes(walked.last_state, name));
  return {};
}

Status MistakeReader::take(const Position& at, const PageChange& change) {
  const TxId former = std::exchange(txid_, at.txid);
  is_mistake_ = false;
  for (const auto& [first, last] : visitor_.joined) {
    if (at.txid < first || former >= last.txid) continue;
    is_mistake_ = true;
    if (former.value + 1 != first.value || at.txid != last.txid)
      return Error(ErrorCode::kInvalid, "that lies in a gap of the backup; 'litefs backup list' shows what is there");
    if (last.checksum.value_or(at.checksum) != at.checksum)
      return Error(ErrorCode::kInvalid, "transaction " + short_txid(at.txid) + " has another checksum");
  }
  if (!before_) {
    TRY(learn(*decoder_.schema()));
    reads_.learn(*decoder_.schema());
  }
  before_ = decoder_.schema();
  layout_ = nullptr;
  written_.clear();
  later_.begin(txid_, is_mistake_, TRY(schema_cookie_of(change.before)) != TRY(schema_cookie_of(change.after)));
  const auto take_unreadable = [this](const TableLayout& table) -> Status {
    const std::string& why = table.readable().error().message();
    if (find(table.name()) || (is_mistake_ && is_chosen(table.name()))) return refuse_table(table.name(), why);
    if (mistake_.parents.contains(lower_case(table.name())))
      range_.warn("ids of parent rows may have been used again, as " + why);
    return {};
  };
  const TakeRow row = [this](const RowChange& one) { return take_row(one); };
  TRY(decoder_.decode(change, {.table = [this](const TableChange& table) { return take_table(table); },
                               .row = row,
                               .unreadable = take_unreadable}));
  TRY(rtrees_.finish(change, row));
  TRY(later_.finish());
  return is_mistake_ ? end_mistake(change) : end_later(change);
}

Status MistakeReader::learn(const Schema& schema) {
  for (const Upkeep& one : upkeep_of(schema)) {
    if (std::ranges::count(mistake_.upkeep, one) != 0) continue;
    const Mistake::Table* const source = find(one.source);
    if (source && source->wrong_rows != 0 && one.kind != Upkeep::Kind::kFormula)
      return refuse_table(one.source, "transaction " + short_txid(txid_) + " has set up " + kept_text(one));
    mistake_.upkeep.push_back(one);
  }
  for (const auto& [rowid, object] : schema.objects) {
    const SqlWords words = sql_words(object.sql);
    for (size_t i = 1; i < words.size(); ++i) {
      if (words[i - 1] == "references") mistake_.parents[words[i]];
    }
  }
  for (const Lookup& one : lookups_of(schema)) {
    if (one.is_doubt) mistake_.parents[one.table].written[one.column];
  }
  return {};
}

// A virtual table goes with the tables that it is kept from.
bool MistakeReader::is_chosen(const std::string& table) const {
  const std::string owner = owner_name(*before_, table);
  return range_.takes(*before_, table) || std::ranges::any_of(mistake_.upkeep, [&](const Upkeep& one) {
           return one.kind == Upkeep::Kind::kVirtualTable && one.target == owner && range_.takes(*before_, one.source);
         });
}

bool MistakeReader::is_followed(const Schema& schema, const std::string& table) const {
  const std::string name = owner_name(schema, table);
  const auto is_needed = [&](const auto& entry) {
    const auto feeds_it = [&](const Upkeep& one) {
      return one.source == name && one.target == entry.second.owner && one.kind != Upkeep::Kind::kFormula;
    };
    const auto is_parent = [&](const ForeignKey& key) { return key.parent == name; };
    return entry.second.owner == name || std::ranges::any_of(mistake_.upkeep, feeds_it) ||
           std::ranges::any_of(entry.second.layout.foreign_keys(), is_parent);
  };
  return !reads_.endangered(name).empty() || std::ranges::any_of(mistake_.tables, is_needed);
}

Mistake::Table* MistakeReader::find(const std::string& table) {
  const auto found = mistake_.tables.find(lower_case(table));
  return found == mistake_.tables.end() ? nullptr : &found->second;
}

Mistake::Table& MistakeReader::add_table(const TableLayout& layout) {
  if (Mistake::Table* const known = find(layout.name())) return *known;
  Mistake::Table table{.layout = layout,
                       .name = lower_case(layout.name()),
                       .owner = owner_name(*before_, layout.name()),
                       .group = ++mistake_.last_group};
  const SchemaObject* const object = before_->find("table", layout.name());
  if (object && object->is_virtual_table()) table.kind = TableKind::kRtree;
  table.keeps_rowids = layout.has_hidden_rowid() && std::ranges::any_of(mistake_.upkeep, [&](const Upkeep& one) {
                         return one.kind == Upkeep::Kind::kVirtualTable && one.source == table.name;
                       });
  return mistake_.tables.emplace(table.name, table).first->second;
}

Status MistakeReader::take_table(const TableChange& change) {
  const TableLayout& layout = change.table;
  const bool is_dropped = change.kind == TableChange::Kind::kDropped;
  Mistake::Table* const table = find(layout.name());
  if (is_mistake_) {
    if (is_internal_name(layout.name()) || !is_chosen(layout.name())) return {};
    if (const SchemaObject* const owner = before_->owner_of(layout.name())) return refuse_change_of(*owner);
    if (is_dropped) add_table(layout).is_reshaped = true;
    const bool has_lost_columns = table && table->is_reshaped && has_columns_of(table->layout, layout) &&
                                  layout.columns().size() < table->layout.columns().size();
    for (size_t i = 0; has_lost_columns && i < table->layout.columns().size(); ++i) {
      const Column& column = table->layout.columns()[i];
      if (lacks_column(layout, column)) table->dropped_columns.insert(column.name);
    }
    return is_dropped || has_lost_columns ? Status()
                                          : refuse_change_of(*decoder_.schema()->find("table", layout.name()));
  }
  if (table && table->is_reshaped) {
    // An earlier undo or a migration may have brought the table or the column back, with or without the values.
    if (is_dropped && decoder_.schema()->find("table", layout.name())) return {};
    table->is_reshaped = is_dropped || layout.sql() != table->layout.sql();
    if (!is_dropped && has_columns_of(table->layout, layout) && has_columns_of(layout, table->layout)) return {};
  } else if (table && change.kind == TableChange::Kind::kExtended) {
    table->layout = layout;
    return {};
  } else if (!table && (!is_dropped || !find(owner_name(*before_, layout.name())))) {
    return {};
  }
  return refuse_table(layout.name(), "transaction " + short_txid(txid_) + " has dropped, renamed or redefined it");
}

// The index of a full-text table depends on all later writes. So only its rows are undone, and then it is rebuilt.
Status MistakeReader::begin_rows(const TableLayout& layout) {
  layout_ = &layout;
  table_ = find(layout.name());
  const SchemaObject* const owner = before_->owner_of(layout.name());
  const std::string name = owner_name(*before_, layout.name()), module = owner ? owner->module() : "";
  const bool is_taken = is_mistake_ && !is_internal_name(name) && is_chosen(layout.name());
  rtree_ = module.starts_with("rtree") && (is_taken || find(name)) ? owner : nullptr;
  if (is_mistake_) changed_.insert(name);
  written_.insert(name);
  if (!is_taken || rtree_) return {};
  if (owner && !module.starts_with("fts") && module != "geopoly")
    return refuse_table(owner->name, "it is a virtual table of the module " + module);
  if (owner) mistake_.virtual_tables.insert(name);
  const std::optional<std::string> content = owner ? external_content(*owner) : std::nullopt;
  const bool is_opaque = content == "" || module == "geopoly";
  if (owner && !is_opaque && !layout.name().ends_with(content ? "_docsize" : "_content")) return {};
  table_ = &add_table(layout);
  if (is_opaque || content) table_->kind = is_opaque ? TableKind::kOpaque : TableKind::kMembers;
  return {};
}

Status MistakeReader::take_row(const RowChange& change) {
  if (change.table.name() == kSequenceTable) note_sequence(change);
  note_parent(change);
  if (&change.table != layout_) TRY(begin_rows(change.table));
  if (rtree_) return rtrees_.add(*rtree_, change);
  if (!table_ && is_mistake_) return range_.progress(0, 0);
  if (table_) TRY(check_stored_columns(change));
  const TableLayout& layout = table_ ? table_->layout : change.table;
  Row versions[2];
  std::string keys[2];
  for (const int side : {0, 1}) {
    const Row* const row = side == 0 ? change.before : change.after;
    if (!row) continue;
    versions[side] = TRY(version_in(layout, change.table, *row, change.rowid));
    if (table_ && table_->kind == TableKind::kMembers) versions[side][1] = Value();
    keys[side] = key_of_version(layout, versions[side]);
  }
  const bool is_new_row = table_ && table_->is_reshaped && !is_mistake_ && !change.before;
  for (size_t i = 0; is_new_row && i < layout.columns().size(); ++i) {
    const Column& column = layout.columns()[i];
    const bool has_default = !column.default_sql.empty() && lower_case(column.default_sql) != "null";
    if (has_default && versions[1][i].is_null() && lacks_column(change.table, column)) {
      mistake_.found.add({layout.name(), key_text(layout, change.rowid, versions[1]),
                          "it is new, and what its " + column.name + " would have been is not known"});
    }
  }
  if (keys[0] == keys[1]) {
    TRY(later_.add(table_, layout, keys[0], versions[0], versions[1]));
  } else {
    if (change.before) TRY(later_.add(table_, layout, keys[0], versions[0], {}));
    if (change.after) TRY(later_.add(table_, layout, keys[1], {}, versions[1]));
  }
  return range_.progress(0, 0);
}

// The undo writes values that rows had before a mistake, or have got from later transactions.
Status MistakeReader::check_stored_columns(const RowChange& change) {
  const Row* const row = is_mistake_ ? change.before : change.after;
  if (!row || !table_->miscomputed.empty() || (!is_mistake_ && !stored_.contains(table_->name))) return {};
  table_->miscomputed = TRY(stored_[table_->name].compare(change.table, *row));
  return {};
}

Status MistakeReader::check_indexes(const Pages& state, const std::string& name) {
  Mistake::Table* const table = find(name);
  if (table && table->owner == name && table->kind == TableKind::kStored && table->miscomputed.empty())
    table->miscomputed = TRY(compare_computed_indexes(state, name, range_.progress));
  return {};
}

// An id of AUTOINCREMENT is never given out twice, so only a sequence that the mistake has lowered is set back.
void MistakeReader::note_sequence(const RowChange& change) {
  const Row *const before = change.before, *const after = change.after;
  if (!is_mistake_ || !before || before->size() != 2 || !is_chosen((*before)[0].bytes)) return;
  if (after && after->front() == before->front() && after->back().number >= before->back().number) return;
  mistake_.raise_sequence(*before);
}

void MistakeReader::note_parent(const RowChange& change) {
  const TableLayout& table = change.table;
  const auto parent = mistake_.parents.find(lower_case(table.name()));
  if (parent == mistake_.parents.end()) return;
  const bool has_id = table.has_rowid() && !table.has_hidden_rowid();
  if (has_id && !(change.before && change.after)) note_freed_id(parent->second, change);
  if (!change.after || (is_mistake_ && is_chosen(table.name()))) return;
  if (change.before && !mistake_.may_be_other_rows(table, *change.before, *change.after)) return;
  for (auto& [column, written] : parent->second.written) {
    for (const size_t i : places_of_column(table, column)) {
      const bool is_new_id = !change.before && has_id && i == table.key()[0];
      if (!is_new_id && i < change.after->size()) written[loose_hash((*change.after)[i])] = txid_;
    }
  }
}

// SQLite gives out only rowids again by itself. A row that returns as it was, as after an undo, is the same parent.
void MistakeReader::note_freed_id(Mistake::Parent& parent, const RowChange& change) {
  const TableLayout& table = change.table;
  parent.key_name = lower_case(table.columns()[table.key()[0]].name);
  const auto freed = parent.freed.find(change.rowid);
  const auto hash_of = [](Row row, size_t columns) {
    row.resize(columns);
    return std::hash<std::string>()(pack_row(row));
  };
  if (change.before) {
    parent.freed.emplace(change.rowid,
                         Mistake::FreedId{change.before->size(), hash_of(*change.before, change.before->size())});
  } else if (freed != parent.freed.end()) {
    const bool is_same = (is_mistake_ && is_chosen(table.name())) ||
                         hash_of(*change.after, freed->second.columns) == freed->second.row_hash;
    freed->second.taken_by = is_same ? TxId() : txid_;
  }
}

Status MistakeReader::end_mistake(const PageChange& change) {
  if (change.after.size_pages == 0)
    return Error(ErrorCode::kUnsupported, "that has deleted the database; 'litefs restore' brings it back");
  const int32_t version = TRY(TreeReader::open(change.before)).user_version();
  if (version != TRY(TreeReader::open(change.after)).user_version())
    range_.warn("that has also changed PRAGMA user_version, which the undo does not set back to " +
                std::to_string(version));
  TRY(check_mistaken_schema());
  for (const std::string& name : written_) TRY(check_indexes(change.before, name));
  for (const Upkeep& one : mistake_.upkeep) {
    if (one.kind != Upkeep::Kind::kFormula && changed_.contains(one.source) && changed_.contains(one.target) &&
        is_chosen(one.source) != is_chosen(one.target))
      return Error(ErrorCode::kUnsupported, "-table must name both or none of these tables: " + kept_text(one));
    // A later repair of some of the rows may move a sum that the mistake has left as it was.
    const SchemaObject* const target = before_->find("table", one.target);
    if (one.kind == Upkeep::Kind::kSum && target && find(one.source))
      add_table(*TRY(TableLayout::of(target->name, target->sql)));
  }
  TRY(survey(change));
  for (const std::string& table : changed_) {
    for (const Lookup* one : reads_.endangered(table)) {
      if (one->kind != Lookup::Kind::kReference || is_chosen(table)) continue;
      const std::string why = "it refers to keys of " + one->table + " that may have been other rows'";
      if (!one->is_doubt)
        return Error(ErrorCode::kUnsupported, ("-table must name " + table).append(" too, as ").append(why));
      mistake_.found.add_doubt({table, "", "-table leaves out its changes, and " + why});
    }
  }
  return {};
}

// After the last mistake, only the tables that matter to the wrong rows are decoded.
Status MistakeReader::survey(const PageChange& change) {
  for (auto& [name, table] : mistake_.tables) TRY(later_.survey(table));
  if (txid_ < visitor_.joined.back().last.txid) return {};
  decoder_.change_settings({.takes = std::bind_front(&MistakeReader::is_followed, this)});
  return decoder_.decode({change.after, change.after}, {});
}

Status MistakeReader::check_mistaken_schema() {
  const Schema& after = *decoder_.schema();
  for (const auto& [from, to] : {std::pair(before_.get(), &after), std::pair(&after, before_.get())}) {
    for (const auto& [rowid, object] : from->objects) {
      if (from == to || is_internal_name(object.name) || to->has(object) || !is_chosen(object.table)) continue;
      Mistake::Table* const table = find(object.table);
      if (!table || !table->is_reshaped) return refuse_change_of(object);
      const bool is_known = std::ranges::count(table->dependents, object.name, &SchemaObject::name) != 0;
      if (from != &after && !object.is_stored_table() && !is_known) table->dependents.push_back(object);
    }
  }
  return {};
}

Status MistakeReader::end_later(const PageChange& change) {
  const Schema& after = *decoder_.schema();
  for (auto& [name, table] : mistake_.tables) {
    std::erase_if(table.dependents, [&](const SchemaObject& object) { return after.has(object); });
    if (!written_.contains(table.owner)) continue;
    const std::string writer = "transaction " + short_txid(txid_) + " has written it";
    if (table.kind == TableKind::kOpaque && table.wrong_rows != 0)
      return refuse_table(table.owner, "it cannot be rebuilt, and " + writer);
    const auto kept = std::ranges::find(mistake_.upkeep, name, &Upkeep::source);
    if (kept != mistake_.upkeep.end() && std::ranges::count(table.dependents, "trigger", &SchemaObject::type) != 0)
      return refuse_table(name, writer + " without its triggers, and so has missed " + kept_text(*kept));
  }
  if (&after == before_.get()) return {};
  // If a new table takes the name in the same transaction, the decoder sees only changed rows.
  for (const auto& [rowid, object] : before_->objects) {
    const auto now = after.objects.find(rowid);
    if (!object.is_stored_table() || !find(object.name) || now == after.objects.end()) continue;
    if (now->second.is_stored_table() && !before_->find("table", now->second.name) && !find(now->second.name))
      return refuse_table(object.name, "it was renamed to " + now->second.name);
  }
  TRY(learn(after));
  return reads_.learn(after) ? survey(change) : Status();
}

}  // namespace litefs::rows
