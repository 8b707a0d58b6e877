#include "vfs/call_records.h"

#include <array>
#include <charconv>
#include <cmath>
#include <span>

#include "base/json_writer.h"
#include "base/types.h"
#include "sql/sqlite_api.h"
#include "tls/crypto.h"

namespace litefs {
namespace {

// Values that need another form than their C type has.
struct AsTime {
  litefs_int64 ms;
};
struct AsId {
  litefs_uint64 id;  // 0: null
};
struct AsOptional {
  const char* text;  // empty: null
};
struct AsTagged {
  const char* type;
  const char* text;
};
struct AsRow {
  std::span<const char* const> columns;
  const litefs_cell* cells;  // may be null
};

// Whether JsonWriter writes the text without its escapes for bytes, which the packages do not undo.
bool is_plain_text(std::string_view text) {
  if (text.contains(kReplacementCharacter)) return false;
  for (size_t bytes = 0; !text.empty(); text.remove_prefix(bytes)) {
    bytes = utf8_length(text);
    if (bytes == 0) return false;
  }
  return true;
}

class ResultWriter {
 public:
  // `fields` are names and values, in turn.
  template <class... Fields>
  ResultWriter& record(const char* type, const Fields&... fields) {
    json_.begin_object();
    put_fields("type", type, fields...);
    json_.end_object();
    return *this;
  }
  template <class Value>
  std::string line_of(const Value& value) {
    put(value);
    return line();
  }
  std::string line() { return json_.take(); }

 private:
  template <class Value, class... Fields>
  void put_fields(const char* name, const Value& value, const Fields&... fields) {
    json_.key(name);
    put(value);
    if constexpr (sizeof...(fields) != 0) put_fields(fields...);
  }

  void put(std::nullptr_t) { json_.null(); }
  void put(bool value) { json_.value(value); }
  void put(litefs_uint64 count) { json_.value(count); }
  void put(const char* text) { put(std::string_view(text)); }
  void put(std::string_view text) {
    if (is_plain_text(text)) {
      json_.value(text);
    } else {
      record("text", "value", hex_text(as_bytes(text)));
    }
  }
  void put(litefs_int64 integer) {
    constexpr litefs_int64 kExactMax = (1LL << 53) - 1;
    if (integer >= -kExactMax && integer <= kExactMax) {
      json_.value(integer);
    } else {
      record("integer", "value", std::to_string(integer));
    }
  }
  void put(double real) {
    std::array<char, 32> digits{};
    std::to_chars(digits.data(), &digits.back(), real);
    record("real", "value", !std::isinf(real) ? digits.data() : real > 0 ? "Infinity" : "-Infinity");
  }
  void put(AsTime time) { record("time", "value", time.ms); }
  void put(AsId id) { id.id == 0 ? put(nullptr) : put(hex16(id.id)); }
  void put(AsOptional optional) { *optional.text == 0 ? put(nullptr) : put(optional.text); }
  void put(AsTagged tagged) { record(tagged.type, "value", tagged.text); }
  void put(const litefs_position& position) { put(hex16(position.txid) + "/" + hex16(position.checksum)); }
  void put(const litefs_moment& moment) {
    if (moment.txid != 0) return put(litefs_position{0, moment.txid, moment.checksum});
    moment.time_ms == 0 ? put(nullptr) : put(AsTime{moment.time_ms});
  }
  void put(const litefs_cell& cell) {
    const auto bytes = [&] { return std::string_view(cell.bytes, cell.size_bytes); };
    switch (cell.type) {
      case SQLITE_INTEGER: return put(cell.integer);
      case SQLITE_FLOAT: return put(cell.real);
      case SQLITE_TEXT: return put(bytes());
      case SQLITE_BLOB: record("blob", "value", hex_text(as_bytes(bytes()))); return;
      case LITEFS_CELL_OMITTED: record("Omitted", "size_bytes", cell.size_bytes); return;
      default: return put(nullptr);
    }
  }
  void put(const AsRow& row) {
    if (row.cells == nullptr) return put(nullptr);
    json_.begin_object().key("type").value("row").key("value").begin_array();
    for (size_t i = 0; i < row.columns.size(); ++i) {
      json_.begin_array();
      put(row.columns[i]);
      put(row.cells[i]);
      json_.end_array();
    }
    json_.end_array().end_object();
  }
  void put(const litefs_table_counts& c) {
    record("TableCounts", "table", c.table, "inserted", c.inserted, "updated", c.updated, "deleted", c.deleted,
           "schema", AsOptional{c.schema}, "is_unreadable", c.is_unreadable != 0);
  }
  void put(const litefs_conflict& c) { record("Conflict", "table", c.table, "key", c.key, "why", c.why); }
  template <class Item>
  void put(std::span<const Item> items) {
    json_.begin_array();
    for (const Item& item : items) put(item);
    json_.end_array();
  }

  JsonWriter json_{JsonWriter::Layout::kOneLine};
};

template <class... Fields>
std::string record_line(const char* type, const Fields&... fields) {
  return ResultWriter().record(type, fields...).line();
}

// Events and differences have the same members.
template <class Row>
std::string change_line(const char* kind, const Row& c, const char* sql) {
  const std::span columns(c.columns, c.column_count);
  return record_line("Change", "kind", kind, "table", c.table, "rowid", c.rowid, "before", AsRow{columns, c.before},
                     "after", AsRow{columns, c.after}, "sql", AsOptional{sql});
}

}  // namespace

std::string record_of(const litefs_status& c) {
  const char* role = c.role == LITEFS_ROLE_PRIMARY ? "primary" : c.role == LITEFS_ROLE_REPLICA ? "replica" : "starting";
  return record_line("Status", "role", role, "name", c.host_name, "node_id", hex16(c.node_id), "cluster_id",
                     AsId{c.cluster_id}, "epoch", c.epoch, "primary_url", AsOptional{c.primary_url}, "durability",
                     c.durability, "details", AsTagged{"json", c.json});
}

std::string record_of(const litefs_incident& c) {
  return record_line("Problem", "id", hex16(c.id), "kind", c.kind, "node", c.host_name, "what", c.what, "remedy",
                     AsOptional{c.remedy}, "since", AsTime{c.time_ms}, "is_outage", c.is_outage != 0);
}

std::string record_of(const litefs_metric& c) {
  return record_line("Metric", "name", c.name, "labels", AsTagged{"labels", c.labels}, "value", c.value);
}

std::string record_of(const litefs_database& c) {
  return record_line("DatabaseInfo", "name", c.name, "state", c.state, "detail", AsOptional{c.detail}, "position",
                     c.position, "size_bytes", c.size_bytes);
}

std::string record_of(const litefs_verified& c) {
  return record_line("Verified", "database", c.database, "position", c.position, "checked_bytes", c.checked_bytes);
}

std::string record_of(const litefs_span& c) {
  return record_line("BackupSpan", "database", c.database, "first", c.first, "last", c.last, "first_time",
                     AsTime{c.first_ms}, "last_time", AsTime{c.last_ms}, "ends_deleted", c.ends_deleted != 0);
}

std::string record_of(const litefs_member& c) {
  return record_line("Member", "name", c.host_name, "url", c.url, "node_id", AsId{c.node_id}, "is_voter",
                     c.is_voter != 0, "is_in_sync", c.is_in_sync != 0);
}

std::string record_of(const litefs_kept& c) {
  return record_line("KeptCopy", "id", c.id, "kind", c.kind, "database", c.name, "why", c.why, "time",
                     AsTime{c.kept_ms}, "size_bytes", c.size_bytes, "expires", c.expires != 0);
}

std::string record_of(const litefs_past_transaction& c) {
  return record_line("PastTransaction", "position", c.position, "time", AsTime{c.time_ms}, "is_gap", c.is_gap != 0,
                     "tables", std::span(c.tables, c.table_count));
}

std::string record_of(const litefs_difference& c) {
  return change_line(c.before == nullptr ? "inserted" : c.after == nullptr ? "deleted" : "updated", c, "");
}

std::string record_of(const litefs_undone& c) {
  litefs_undone_table all{};
  for (const litefs_undone_table& table : std::span(c.tables, c.table_count)) {
    all.restored += table.restored;
    all.reverted += table.reverted;
    all.removed += table.removed;
  }
  return record_line("Undone", "txid", c.txid, "restored", all.restored, "reverted", all.reverted, "removed",
                     all.removed, "conflicts", std::span(c.conflicts, c.conflict_count));
}

std::string record_of(const litefs_restored& c) {
  return record_line("Restored", "position", c.position, "time", AsTime{c.time_ms}, "way_back", c.undo, "warning",
                     AsOptional{c.detail});
}

std::string record_of(const litefs_position& position) { return ResultWriter().line_of(position); }

std::string record_of(const litefs_transferred& transferred) { return record_of(transferred.position); }

std::string record_of(const char* text) { return ResultWriter().line_of(text); }

std::string change_record(const litefs_event& event) {
  constexpr std::array kKinds = {"inserted", "updated", "deleted", "table_reset", "columns_added", "table_dropped"};
  return change_line(kKinds.at(static_cast<size_t>(event.kind - LITEFS_EVENT_INSERT)), event, event.sql);
}

std::string transaction_record(const litefs_event& commit, bool is_snapshot) {
  return record_line("Transaction", "position", commit.position, "time", AsTime{commit.time_ms}, "is_snapshot",
                     is_snapshot, "is_gap", commit.is_gap != 0, "is_failover", commit.is_failover != 0, "changes",
                     std::span<const litefs_cell>());
}

std::string end_record(int result, const std::string& message) {
  constexpr std::array kCodes = {"ok",        "io",        "corrupt",   "not_found",   "exists",      "invalid",
                                 "busy",      "no_space",  "read_only", "unsupported", "unavailable", "diverged",
                                 "timed_out", "cancelled", "no_memory", "forked",      "internal"};
  return record_line("End", "code", kCodes.at(static_cast<size_t>(result)), "message", message);
}

}  // namespace litefs
