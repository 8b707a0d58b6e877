#include "changes/event_lines.h"

#include <algorithm>

#include "base/glob.h"
#include "base/text.h"
#include "base/time_text.h"
#include "rows/row_text.h"

namespace litefs::changes {
namespace {

// A longer value goes from its pages to the row log in parts. It is the largest size of a page.
constexpr uint64_t kValueBytesMax = 64u << 10;

}  // namespace

TablePatterns::TablePatterns(const std::vector<std::string>& patterns) {
  for (const std::string& pattern : patterns) patterns_.push_back(lower_case(rows::json_text(pattern)));
}

bool TablePatterns::match(const std::string& table) const { return match_json(rows::json_text(table)); }

bool TablePatterns::match_json(std::string_view table) const {
  const std::string name = lower_case(std::string(table));
  return std::ranges::any_of(patterns_, [&](const std::string& one) { return one == name || matches_glob(one, name); });
}

rows::Decoder::Settings decoder_settings(const TableChoice& choice, const std::vector<std::string>& wanted) {
  const auto takes = [has_shadow_tables = choice.has_shadow_tables, excluded = TablePatterns(choice.excluded),
                      only = TablePatterns(wanted)](const rows::Schema& schema, const std::string& table) {
    if (rows::is_internal_name(table) || excluded.match(table)) return false;
    const rows::SchemaObject* const owner = schema.owner_of(table);
    if (owner && (!has_shadow_tables || excluded.match(owner->name))) return false;
    return only.is_empty() || only.match(table);
  };
  return {.takes = takes};
}

std::string boundary_start(const char* op, const Position& position) {
  return std::string(R"({"op":")") + op + R"(","position":")" + position_text(position) + '"';
}

std::string boundary_line(const char* op, const FeedTransaction& transaction) {
  return boundary_start(op, transaction.position) + R"(,"time":")" + rfc3339_text(transaction.time_ms) + '"' +
         (transaction.is_gap ? R"(,"gap":true)" : "") + (transaction.is_failover ? R"(,"failover":true)" : "") +
         (transaction.is_snapshot ? R"(,"snapshot":true})" : "}");
}

Status decode_lines(rows::Decoder& decoder, const rows::PageChange& change, FeedTransaction& transaction,
                    const TakeLine& take_text) {
  const auto take = [&](const std::string& line) { return take_text(line, true); };
  const rows::TakeText take_part = [&](const std::string& part) { return take_text(part, false); };
  if (transaction.is_snapshot) TRY(take(R"({"op":"snapshot"})"));
  const auto take_table = [&](const rows::TableChange& table) -> Status {
    transaction.tables.try_emplace(table.table.name());
    return take(TRY(rows::json_of_table(table)));
  };
  const auto take_row = [&](const rows::RowChange& row) -> Status {
    FeedTransaction::Counts& counts = transaction.tables[row.table.name()];
    ++(!row.before ? counts.inserted : row.after ? counts.updated : counts.deleted);
    return take(TRY(rows::json_in_parts(row, change, take_part)));
  };
  const auto take_unreadable = [&](const rows::TableLayout& table) {
    transaction.tables.try_emplace(table.name());
    const std::string message =
        table.readable().error().message() + ". Ask only for other tables, or add this one to changes.exclude-tables";
    return take(R"({"op":"error","table":)" + rows::json_text(table.name()) + R"(,"status":500,"message":)" +
                rows::json_text(message) + "}");
  };
  return decoder.decode(change, {.table = take_table,
                                 .row = take_row,
                                 .needs_dropped_rows = false,
                                 .keeps_keys = true,
                                 .unreadable = take_unreadable,
                                 .value_bytes_max = kValueBytesMax});
}

bool LineFilter::is_wanted(std::string_view line) const {
  constexpr std::string_view kTable = R"(,"table":)";
  if (line.starts_with(R"({"op":"begin")")) return wants_begin_;
  const bool is_drop = line.starts_with(R"({"op":"drop")");
  line.remove_prefix(std::min(line.find(','), line.size()));
  if ((tables_.is_empty() && excluded_.is_empty()) || !line.starts_with(kTable)) return true;
  line.remove_prefix(kTable.size());
  size_t end = 1;
  while (end < line.size() && line[end] != '"') end += line[end] == '\\' ? 2 : 1;
  const std::string_view table = line.substr(0, end + 1);
  return (tables_.is_empty() || tables_.match_json(table)) && (is_drop || !excluded_.match_json(table));
}

std::string LineFilter::pass(std::string_view text) {
  constexpr std::string_view kCommit = R"({"op":"commit","position":")";
  constexpr size_t kPositionBytes = 33;
  std::string out;
  while (!text.empty() && !has_ended()) {
    const std::string_view line = text.substr(0, std::min(text.find('\n'), text.size() - 1) + 1);
    text.remove_prefix(line.size());
    const bool is_start = !std::exchange(is_within_line_, !line.ends_with('\n'));
    if (is_start) passes_line_ = is_wanted(line);
    if (!passes_line_) continue;
    if (is_start) is_error_line_ = line.starts_with(R"({"op":"error")");
    if (is_event_stream_ && is_start) {
      if (line.starts_with(kCommit)) out.append("id: ").append(line.substr(kCommit.size(), kPositionBytes)) += '\n';
      out += "data: ";
    }
    out += line;
    if (is_event_stream_ && !is_within_line_) out += '\n';
  }
  return out;
}

}  // namespace litefs::changes
