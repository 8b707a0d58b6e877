#include "rows/decoder.h"

namespace litefs::rows {
namespace {

std::shared_ptr<const TableLayout> layout_of(const SchemaObject& table) {
  const Result<std::shared_ptr<const TableLayout>> read = TableLayout::of(table.name, table.sql);
  return read.ok() ? read.value() : TableLayout::unreadable(table.name, table.sql, read.error());
}

// By the type of its root page. A damaged page fails later, in the walk.
Result<bool> is_rowid_tree(const TreeReader& reader, Pgno root) {
  const Result<std::shared_ptr<const TreePage>> page = reader.page(root, true);
  if (!page.ok() && page.error().code() != ErrorCode::kCorrupt) return page.error();
  return page.ok();
}

}  // namespace

Status Decoder::decode(const PageChange& change, const ChangeSink& sink) {
  const Readers readers{TRY(TreeReader::open(change.before)), TRY(TreeReader::open(change.after))};
  map_.begin(change.changed, change.is_whole || !readers.before.has_format_of(readers.after), change.after.size_pages);
  const std::shared_ptr<const Schema> former = schema_;
  TRY(decode_schema(readers));
  if (!std::exchange(has_new_settings_, false) && schema_ == former) {
    TRY(decode_tables(readers, tables_, sink));
  } else {
    Tables next = TRY(tables_of_schema(readers.after));
    TRY(decode_tables(readers, next, sink));
    tables_ = std::move(next);
  }
  map_.finish();
  return {};
}

Status Decoder::decode_schema(const Readers& readers) {
  if (!schema_table_.layout)
    schema_table_.layout = TRY(TableLayout::of("schema", "CREATE TABLE schema(type, name, tbl_name, rootpage, sql)"));
  const Table before = schema_table_;
  schema_table_.tree = {.table = 1, .root = readers.after.size_pages() == 0 ? 0u : 1u};
  std::shared_ptr<Schema> edited;
  const auto edit = [&](const RowChange& row) {
    if (!edited) schema_ = edited = std::make_shared<Schema>(*schema_);
    edited->objects.erase(row.rowid);
    if (row.after) edited->objects.emplace(row.rowid, SchemaObject::of(*row.after));
    return Status();
  };
  return decode_tree(readers, before, schema_table_, {.row = edit});
}

// A table keeps its number in the map for as long as its old records mean the same.
Result<Decoder::Tables> Decoder::tables_of_schema(const TreeReader& reader) {
  Tables next;
  for (const auto& [rowid, object] : schema_->objects) {
    if (!object.is_stored_table() || !settings_.takes(*schema_, object.name)) continue;
    const auto known = tables_.find(object.name);
    const SchemaObject* const owner = schema_->owner_of(object.name);
    Table table{.owner_sql = owner ? owner->sql : ""};
    if (known != tables_.end() && known->second.owner_sql == table.owner_sql) table = known->second;
    if (!table.layout || table.layout->sql() != object.sql) {
      const auto former = std::exchange(table.layout, layout_of(object));
      if (!former || !settings_.extends_tables || !table.layout->extends(*former)) table.tree.table = ++last_table_;
      if (last_table_ > PageMap::kTableMax) return Error(ErrorCode::kNoSpace, "too many tables have been created");
    }
    table.tree.root = object.root;
    table.tree.has_rowid = table.layout->has_rowid();
    if (!table.layout->readable().ok()) table.tree.has_rowid = TRY(is_rowid_tree(reader, object.root));
    if (!next.emplace(object.name, table).second)
      return Error(ErrorCode::kCorrupt, "the schema has the table " + object.name + " twice");
  }
  return next;
}

Status Decoder::decode_tables(const Readers& readers, const Tables& next, const ChangeSink& sink) {
  const auto counterpart = [&](const Tables& in, const Table& table) -> const Table* {
    if (&next == &tables_) return &table;
    const auto found = in.find(table.layout->name());
    return found != in.end() && found->second.tree.table == table.tree.table ? &found->second : nullptr;
  };
  const Table none;
  for (const auto& [name, table] : tables_) {
    if (counterpart(next, table)) continue;
    TRY(sink.table({TableChange::Kind::kDropped, *table.layout}));
    TRY(decode_tree(readers, table, none, sink.needs_dropped_rows ? sink : ChangeSink()));
  }
  for (const auto& [name, table] : next) {
    const Table* const before = counterpart(tables_, table);
    if (!before && table.layout->readable().ok()) TRY(sink.table({TableChange::Kind::kCreated, *table.layout}));
    if (before && before->layout != table.layout)
      TRY(sink.table({TableChange::Kind::kExtended, *table.layout, before->layout->columns().size()}));
    TRY(decode_tree(readers, before ? *before : none, table, sink));
  }
  return {};
}

Status Decoder::decode_tree(const Readers& readers, const Table& before, const Table& after, const ChangeSink& sink) {
  if (before.tree.root == after.tree.root && !map_.is_dirty(before.tree.root)) return {};
  const TableLayout& layout = after.layout ? *after.layout : *before.layout;
  const Status decoded = [&]() -> Status {
    const WalkedPages now = TRY(map_.walk_new(readers.after, after.tree));
    const WalkedPages old = TRY(map_.walk_old(readers.before, before.tree));
    if (!sink.row || !layout.readable().ok()) return {};
    return compare_trees({map_, layout, old, now, sink.needs_values, sink.keeps_keys, scratch_, sink.value_bytes_max},
                         sink.row);
  }();
  if (decoded.ok() && sink.row && !layout.readable().ok()) return sink.unreadable(layout);
  if (!decoded.ok() && decoded.error().code() == ErrorCode::kUnsupported)
    return decoded.error().with_context("the table " + layout.name());
  const bool is_damaged = !decoded.ok() && decoded.error().code() == ErrorCode::kCorrupt;
  return is_damaged ? decoded.error().with_context("the table " + layout.name() + " is damaged") : decoded;
}

}  // namespace litefs::rows
