#include "operations/changes/debezium.h"

#include <utility>

#include "base/text.h"
#include "base/time_parse.h"
#include "env/clock.h"
#include "rows/row_text.h"
#include "web/answers.h"

namespace litefs::following {
namespace {

std::string base64_of_hex(std::string_view hex) {
  std::string bytes;
  for (uint8_t byte = 0; hex.size() >= 2 && read_number(hex.substr(0, 2), 16, byte); hex.remove_prefix(2))
    bytes += static_cast<char>(byte);
  return Json::base64(bytes).text();
}

// `members` have rows as their values. Only its depth tells a blob from a row whose first column is named blob.
std::string with_base64_blobs(std::string_view members) {
  constexpr std::string_view kBlob = R"({"blob":")", kBlobEnd = "\"}";
  if (!members.contains(kBlob)) return std::string(members);
  std::string out;
  for (int depth = 0; !members.empty();) {
    size_t size = 1;
    if (depth == 1 && members.starts_with(kBlob)) {
      const std::string_view hex = members.substr(kBlob.size(), members.find(kBlobEnd, kBlob.size()) - kBlob.size());
      out += '"' + base64_of_hex(hex) + '"';
      size = kBlob.size() + hex.size() + kBlobEnd.size();
    } else if (members[0] == '"') {
      while (size < members.size() && members[size] != '"') size += members[size] == '\\' ? 2 : 1;
      out += members.substr(0, ++size);
    } else {
      depth += (members[0] == '{') - (members[0] == '}');
      out += members[0];
    }
    members.remove_prefix(std::min(size, members.size()));
  }
  return out;
}

}  // namespace

Status Debezium::begin(const Json& event, const std::string& former) {
  const Position position = TRY(parse_txid_or_position(event["position"].text()));
  const int64_t time_ms = TRY(parse_time(event["time"].text(), 0)).wall_ms;
  const std::string name = rows::json_text(database_);
  reset_tables_.clear();
  waiting_ = committed_;
  // A gap stands for several transactions, and the histories may part at its first.
  if (event["failover"].is_true() && waiting_.failover.empty() && !former.empty())
    waiting_.failover = R"(,"failover":)" + std::to_string(TRY(parse_txid_or_position(former)).txid.value + 1);
  source_ = R"("connector":"litefs","name":)" + name + R"(,"db":)" + name + R"(,"ts_ms":)" + std::to_string(time_ms) +
            R"(,"snapshot":")" + (event["snapshot"].is_true() ? "true" : "false") + R"(","txId":)" +
            std::to_string(position.txid.value) + R"(,"position":")" + position_text(position) + '"';
  return {};
}

Result<std::string> Debezium::envelope(std::string_view op, std::string_view line) {
  const bool is_row = op == "insert" || op == "update" || op == "delete";
  if (!is_row && op != "reset" && op != "drop" && op != "columns") return std::string();
  line.remove_suffix(1);
  // These keys cannot be part of the table's name, in which each quote is escaped.
  const size_t table = line.find(R"(,"table":)"), rest = line.find(is_row ? R"(,"before":)" : R"(,"sql":)");
  if (table >= rest || (is_row && rest == line.npos) || source_.empty())
    return Error(ErrorCode::kCorrupt, "the node has sent an event of an unknown form");
  const std::string place(line.substr(table, rest - table)), name = place.substr(0, place.find(R"(,"rowid":)"));
  if (op == "columns") {
    constexpr std::string_view kDefaults = R"(,"defaults":{)";
    const size_t at = line.find(kDefaults);
    const std::string_view members = at == line.npos ? "}" : line.substr(at + kDefaults.size());
    if (members.size() > 1)
      rows::append_item(waiting_.defaults[name], ",", std::string(members.substr(0, members.size() - 1)));
    return std::string();
  }
  if (op == "reset") reset_tables_.insert(name);
  const auto added = waiting_.defaults.extract(name);
  if (!is_row && skips_truncates_) return std::string();
  const std::string defaults = added && is_row ? with_base64_blobs(R"(,"defaults":{)" + added.mapped() + "}") : "";
  const char letter = !is_row ? 't' : reset_tables_.contains(name) ? 'r' : op == "insert" ? 'c' : op[0];
  return "{" + (is_row ? with_base64_blobs(line.substr(rest + 1)) : R"("before":null,"after":null)") + defaults +
         R"(,"source":{)" + source_ + place + std::exchange(waiting_.failover, {}) + R"(},"op":")" + letter +
         R"(","ts_ms":)" + std::to_string(system_clock()->wall_ms()) + "}";
}

}  // namespace litefs::following
