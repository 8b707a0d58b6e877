#include "node/status/status_view.h"

#include <fnmatch.h>

#include <algorithm>
#include <charconv>
#include <map>

#include "base/text_table.h"
#include "base/unit_text.h"
#include "node/status/status.h"

namespace litefs {
namespace {

bool needs_look(const DatabaseStatus& database) {
  return database.state != DatabaseState::kReady || !database.detail.empty() || database.behind_txids.value_or(0) > 0;
}

// "12 databases, 3.0 MB, with logs of 1.2 MB: 11 ready, 1 stopped"
std::string summary_of(const std::vector<DatabaseStatus>& databases) {
  uint64_t size_bytes = 0, log_bytes = 0;
  std::map<DatabaseState, size_t> states;
  for (const DatabaseStatus& database : databases) {
    size_bytes += database.size_bytes;
    log_bytes += database.log_bytes;
    ++states[database.state];
  }
  std::string by_state;
  for (const auto& [state, count] : states) {
    by_state += (by_state.empty() ? "" : ", ") + std::to_string(count) + " " + database_state_name(state);
  }
  return std::to_string(databases.size()) + " databases, " + size_text(size_bytes) + ", with logs of " +
         size_text(log_bytes) + ": " + by_state + "\n";
}

// Leaves the databases in `status` that are to be shown. Answers what is to be said of the others: lines, or nothing.
std::string select_databases(const StatusView& view, NodeStatus& status) {
  std::vector<DatabaseStatus>& databases = status.databases;
  if (!view.pattern.empty()) {
    std::erase_if(databases, [&](const DatabaseStatus& database) {
      return database.name != view.pattern && fnmatch(view.pattern.c_str(), database.name.c_str(), 0) != 0;
    });
    if (databases.empty() && !view.json) {
      const bool is_pattern = view.pattern.find_first_of("*?[") != std::string::npos;
      return (is_pattern ? "\nno database matches '" : "\nthere is no database '") + printable(view.pattern) +
             "'; 'litefs list' shows all\n";
    }
  }
  const size_t count = databases.size();
  if (view.json || (count <= kStatusRowsMax && view.page <= 1)) return "";
  const std::string summary = "\n" + summary_of(databases);
  const size_t pages = (count + kStatusRowsMax - 1) / kStatusRowsMax;
  if (view.page != 0) {
    const size_t begin = std::min<size_t>(count, (view.page - 1) * kStatusRowsMax);
    const size_t end = std::min(count, begin + kStatusRowsMax);
    databases = {databases.begin() + static_cast<ptrdiff_t>(begin), databases.begin() + static_cast<ptrdiff_t>(end)};
    return summary + "page " + std::to_string(view.page) + " of " + std::to_string(pages) + "\n";
  }
  std::erase_if(databases, [](const DatabaseStatus& database) { return !needs_look(database); });
  const size_t worth = databases.size();
  if (worth > kStatusRowsMax) databases.resize(kStatusRowsMax);
  return summary +
         (worth == 0                  ? "none needs a look"
          : worth == databases.size() ? "those that need a look are shown"
                                      : "the first of " + std::to_string(worth) + " that need a look are shown") +
         "; 'litefs status NAME' shows one, 'litefs status \"a*\"' some, '-page 1' the first of " +
         std::to_string(pages) + " pages\n";
}

}  // namespace

std::string status_request(const StatusView& view) {
  std::string line = view.json ? "json" : "text";
  if (view.page != 0 || !view.pattern.empty()) line += " " + std::to_string(view.page);
  if (!view.pattern.empty()) line += " " + view.pattern;
  return line + "\n";
}

std::optional<StatusView> parse_status_request(std::string_view line) {
  while (!line.empty() && (line.back() == '\n' || line.back() == '\r')) line.remove_suffix(1);
  StatusView view;
  view.json = line.starts_with("json");
  if (!view.json && !line.starts_with("text")) return std::nullopt;
  line.remove_prefix(4);
  if (line.empty()) return view;
  if (line.front() != ' ') return std::nullopt;
  line.remove_prefix(1);
  const auto [end, error] = std::from_chars(line.data(), line.data() + line.size(), view.page);
  if (error != std::errc()) return std::nullopt;
  line.remove_prefix(static_cast<size_t>(end - line.data()));
  if (line.empty()) return view;
  if (line.front() != ' ') return std::nullopt;
  view.pattern = line.substr(1);
  return view;
}

std::string status_reply(NodeStatus status, const StatusView& view, int64_t now_wall_ms) {
  const bool refused = status.primary && status.primary->refused;
  const bool starts = status.role == NodeRole::kStarting || status.role == NodeRole::kCatchingUp ||
                      !status.waits_for.empty() || refused;
  const std::string others = select_databases(view, status);
  return (starts ? kStatusStarting : "") + (view.json ? status_json(status) : status_text(status, now_wall_ms, others));
}

}  // namespace litefs
