#include "rows/row_text.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "base/utf8.h"

namespace litefs::rows {
namespace {

constexpr size_t kBriefBytesMax = 60;
// SQLite's expressions may be a thousand deep.
constexpr size_t kJoinedPartsMax = 30;
constexpr size_t kPartBytesMin = 128u << 10;
// A client of the feed holds a whole line.
constexpr uint64_t kShownBytesMax = 16u << 20;

std::string hex_text(std::string_view bytes) {
  std::string hex(2 * bytes.size(), 0);
  char* out = hex.data();
  for (const uint8_t byte : as_bytes(bytes)) {
    for (const int digit : {byte >> 4, byte & 15}) *out++ = "0123456789abcdef"[digit];
  }
  return hex;
}

bool is_valid_utf8(std::string_view text) {
  for (size_t size = 0; !text.empty(); text.remove_prefix(size)) {
    if ((size = utf8_length(text)) == 0) return false;
  }
  return true;
}

bool begins_with_control(std::string_view text) {
  return static_cast<uint8_t>(text[0]) < ' ' || text[0] == 0x7f || begins_with_c1_control(text);
}

std::string shortest_real(double real) {
  char digits[32];
  const std::string text(digits, std::to_chars(digits, digits + sizeof digits, real).ptr);
  return text.find_first_of(".e") == text.npos ? text + ".0" : text;
}

// SQLite does not round every decimal correctly, so the shortest digits will do only if they are few. Far from 1, even
// more digits may miss. Multiplying by a power of two is exact.
std::string sql_real(double real) {
  if (std::isinf(real)) return real < 0 ? "-9e999" : "9e999";
  std::string scale;
  for (; std::abs(real) > 1e30; real /= 0x1p60) scale += "*(1<<60)";
  for (; real != 0 && std::abs(real) < 1e-9; real *= 0x1p60) scale += "/(1<<60)";
  std::string text = shortest_real(real);
  if (text.contains('e') || text.size() - text.find('.') > 4) {
    char digits[40];
    text.assign(digits, std::to_chars(digits, digits + sizeof digits, real, std::chars_format::scientific, 17).ptr);
  }
  return scale.empty() ? text : "(" + text + scale + ")";
}

std::string concatenation(std::span<const std::string> parts) {
  if (parts.size() > kJoinedPartsMax)
    return "(" + concatenation(parts.first(parts.size() / 2)) + ")||(" +
           concatenation(parts.subspan(parts.size() / 2)) + ")";
  std::string sql;
  for (const std::string& part : parts) append_item(sql, "||", part);
  return sql;
}

std::string sql_text(std::string_view text) {
  if (!is_valid_utf8(text)) return "CAST(x'" + hex_text(text) + "' AS TEXT)";
  std::vector<std::string> parts = {"'"};
  for (size_t size = 0; !text.empty(); text.remove_prefix(size)) {
    size = utf8_length(text);
    if (begins_with_control(text)) {
      parts.back() += "'||char(" + std::to_string(static_cast<uint8_t>(text[size - 1])) + ")";
      parts.emplace_back("'");
    } else {
      parts.back() += text[0] == '\'' ? "''" : text.substr(0, size);
    }
  }
  parts.back() += "'";
  return concatenation(parts);
}

std::string json_value(const Value& value) {
  switch (value.type) {
    case Value::Type::kNull: return "null";
    case Value::Type::kInteger: return std::to_string(value.number);
    case Value::Type::kReal:
      if (!std::isinf(value.as_real())) return shortest_real(value.as_real());
      return value.as_real() < 0 ? R"({"real":"-Infinity"})" : R"({"real":"Infinity"})";
    case Value::Type::kText:
      return is_valid_utf8(value.bytes) ? json_text(value.bytes) : R"({"text":")" + hex_text(value.bytes) + "\"}";
    case Value::Type::kOmitted: {
      const Omission omitted = Omission::of(value);
      return R"({"omitted":)" + std::to_string(omitted.size_bytes()) + R"(,"hash":")" + hex16(omitted.hash) + "\"}";
    }
    case Value::Type::kBlob: break;
  }
  return R"({"blob":")" + hex_text(value.bytes) + "\"}";
}

// A line of JSON. With `take` it keeps only its last part.
struct JsonLine {
  std::string text;
  const TakeText& take;

  Status pass_on() { return !take || text.size() < kPartBytesMin ? Status() : take(std::exchange(text, {})); }

  Status add_omitted(const Value& value, const Pages& pages) {
    const TreeReader reader = TRY(TreeReader::open(pages));
    const bool is_text = Omission::of(value).is_text();
    bool is_string = is_text;
    const auto check_part = [&](const std::string& part) {
      is_string = is_string && is_valid_utf8(part);
      return Status();
    };
    const auto add_part = [&](const std::string& part) {
      const std::string json = is_string ? json_text(part) : hex_text(part);
      text += is_string ? std::string_view(json).substr(1, json.size() - 2) : json;
      return pass_on();
    };
    if (is_text) TRY(reader.read_omitted(value, check_part));
    text += is_string ? "\"" : is_text ? R"({"text":")" : R"({"blob":")";
    TRY(reader.read_omitted(value, add_part));
    text += is_string ? "\"" : "\"}";
    return {};
  }

  Status add_columns(const TableLayout& table, const Row* row, const Pages& pages, size_t first = 0) {
    text += row ? "{" : "null";
    if (!row) return {};
    for (size_t i = first; i < row->size(); ++i) {
      const Value& value = (*row)[i];
      text.append(i == first ? "" : ",").append(json_text(table.columns()[i].name)).append(":");
      if (take && value.type == Value::Type::kOmitted && Omission::of(value).size_bytes() <= kShownBytesMax) {
        TRY(add_omitted(value, pages));
      } else {
        text += json_value(value);
      }
      TRY(pass_on());
    }
    text += '}';
    return {};
  }
};

std::string json_head(const std::string& op, const TableLayout& table) {
  return R"({"op":")" + op + R"(","table":)" + json_text(table.name());
}

}  // namespace

std::string sql_value(const Value& value) {
  switch (value.type) {
    case Value::Type::kNull: return "NULL";
    case Value::Type::kInteger: return std::to_string(value.number);
    case Value::Type::kReal: return sql_real(value.as_real());
    case Value::Type::kText: return sql_text(value.bytes);
    case Value::Type::kOmitted:
    case Value::Type::kBlob: break;
  }
  CHECK(value.type == Value::Type::kBlob);  // only the feed omits values, and it writes no SQL
  return "x'" + hex_text(value.bytes) + "'";
}

std::string brief_value(const Value& value) {
  if (value.type == Value::Type::kReal && std::isfinite(value.as_real())) return shortest_real(value.as_real());
  if (value.bytes.size() <= kBriefBytesMax) return sql_value(value);
  size_t size = kBriefBytesMax;
  while (size > 0 && (value.bytes[size] & 0xc0) == 0x80) --size;
  return sql_value({value.type, 0, value.bytes.substr(0, size)}) + "...";
}

std::string key_text(const TableLayout& table, int64_t rowid, const Row& row) {
  if (table.key().empty()) return std::to_string(rowid);
  std::string text;
  for (const Value& value : table.key_of(row)) {
    const bool is_bytes = value.type >= Value::Type::kText;
    text += "," + (!is_bytes                          ? brief_value(value)
                   : value.type == Value::Type::kText ? value.bytes
                                                      : hex_text(value.bytes));
  }
  return text.substr(1);
}

Result<std::string> sql_insert(const char* verb, const RowChange& change, bool has_rowid) {
  const TableLayout& table = change.table;
  std::string names, values;
  if (has_rowid && table.has_hidden_rowid()) {
    names = TRY(table.rowid_name());
    values = std::to_string(change.rowid);
  }
  for (size_t i = 0; i < table.columns().size(); ++i) {
    if (table.columns()[i].is_generated) continue;
    append_item(names, ",", sql_name(table.columns()[i].name));
    append_item(values, ",", sql_value((*change.after)[i]));
  }
  return verb + (" INTO " + sql_name(table.name())) + "(" + names + ") VALUES(" + values + ")";
}

std::string sql_update(const RowChange& change) {
  std::string sets;
  for (size_t i = 0; i < change.table.columns().size(); ++i) {
    const Column& column = change.table.columns()[i];
    if (!column.is_generated && (*change.before)[i] != (*change.after)[i])
      append_item(sets, ", ", sql_name(column.name) + "=" + sql_value((*change.after)[i]));
  }
  return "UPDATE OR ABORT " + sql_name(change.table.name()) + " SET " + sets;
}

Result<std::string> sql_condition(const RowChange& change, bool by_rowid) {
  if (by_rowid) return TRY(change.table.rowid_name()) + "=" + std::to_string(change.rowid);
  std::string condition;
  for (const size_t i : change.table.key())
    append_item(condition, " AND ", sql_name(change.table.columns()[i].name) + "=" + sql_value((*change.before)[i]));
  return condition;
}

// Unlike JsonWriter's, valid text stays exactly as it is.
std::string json_text(const std::string& text) {
  std::string json = "\"";
  size_t size = 0;
  for (std::string_view rest = text; !rest.empty(); rest.remove_prefix(std::max<size_t>(size, 1))) {
    const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; };
    if ((size = std::ranges::find_if_not(rest, is_plain) - rest.begin()) != 0) {
      json += rest.substr(0, size);
    } else if ((size = utf8_length(rest)) == 0) {
      json += "\\ufffd" + hex_of_byte(rest[0]);
    } else if (begins_with_control(rest)) {
      json += rest[0] == '\n' ? "\\n" : "\\u00" + hex_of_byte(rest[size - 1]);
    } else {
      json.append(rest[0] == '"' || rest[0] == '\\' ? "\\" : "").append(rest.substr(0, size));
    }
  }
  json += '"';
  return json;
}

std::string json_of_row(const RowChange& change) { return json_in_parts(change, {}, {}).value(); }

Result<std::string> json_in_parts(const RowChange& change, const PageChange& pages, const TakeText& take) {
  const TableLayout& table = change.table;
  const char* const op = !change.before ? "insert" : change.after ? "update" : "delete";
  const std::string rowid = table.has_rowid() ? std::to_string(change.rowid) : "null";
  JsonLine line{json_head(op, table) + R"(,"rowid":)" + rowid + R"(,"before":)", take};
  TRY(line.add_columns(table, change.before, pages.before));
  line.text += R"(,"after":)";
  TRY(line.add_columns(table, change.after, pages.after));
  return std::move(line.text += '}');
}

Result<std::string> json_of_table(const TableChange& change) {
  const TableLayout& table = change.table;
  const std::string sql = R"(,"sql":)" + json_text(table.sql());
  if (change.kind == TableChange::Kind::kDropped) return json_head("drop", table) + "}";
  if (change.kind == TableChange::Kind::kCreated) {
    std::string key;
    for (const size_t i : table.key()) append_item(key, ",", json_text(table.columns()[i].name));
    return json_head("reset", table) + sql + R"(,"key":[)" + key + "]}";
  }
  Row defaults(table.columns().size());
  for (size_t i = change.former_columns; i < defaults.size(); ++i) defaults[i] = TRY(table.default_of(i));
  const TakeText none;
  JsonLine line{json_head("columns", table) + sql + R"(,"defaults":)", none};
  TRY(line.add_columns(table, &defaults, {}, change.former_columns));
  return line.text + "}";
}

}  // namespace litefs::rows
