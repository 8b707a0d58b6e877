#include "changes/feed_warnings.h"

#include <algorithm>
#include <utility>

namespace litefs::changes {
namespace {

// Later findings of a kind are not logged.
constexpr size_t kSettledFindingsMax = 1024;
// A sender reports each failure. One that is silent for so long has probably ended.
constexpr std::chrono::minutes kWebhookReportAgeMax{5};

bool matches_any_table(const std::string& pattern, const rows::Schema& schema) {
  const TablePatterns patterns({pattern});
  return std::ranges::any_of(schema.objects, [&](const auto& entry) {
    return entry.second.type == "table" && patterns.match(entry.second.name);
  });
}

}  // namespace

// A finding that does not apply to one database is not logged for another.
void FeedWarnings::warn_once(const char* message, const std::string& database, const std::string& table, bool applies) {
  {
    MutexLock lock(mutex_);
    std::set<std::string>& settled = settled_[message];
    if (settled.size() == kSettledFindingsMax || !settled.insert(table).second) return;
  }
  if (applies) env_->log.warning(message).kv("database", database).kv("table", table);
}

void FeedWarnings::review(const std::string& database, const rows::Schema* former, const rows::Schema& schema) {
  for (const std::string& pattern : tables_.excluded) {
    if (schema.objects.empty()) break;
    warn_once("an item of changes.exclude-tables matches no table so far", database, pattern,
              !matches_any_table(pattern, schema));
  }
  {
    MutexLock lock(mutex_);
    if (unreadable_.contains(database)) former = nullptr;
  }
  const TablePatterns excluded(tables_.excluded);
  const rows::Decoder::Settings settings = decoder_settings(tables_);
  std::string unreadable;
  for (const auto& [rowid, object] : schema.objects) {
    if (object.is_virtual_table() && !tables_.has_shadow_tables && !excluded.match(object.name))
      warn_once("the feed leaves out a virtual table; see changes.shadow-tables", database, object.name);
    if (!object.is_stored_table() || (former && former->has(object)) || !settings.takes(schema, object.name)) continue;
    if (const auto read = rows::TableLayout::of(object.name, object.sql); !read.ok())
      unreadable = read.error().message();
  }
  MutexLock lock(mutex_);
  unreadable_.erase(database);
  if (!unreadable.empty()) unreadable_[database] = unreadable;
}

void FeedWarnings::review_request(const FeedRequest& request, const rows::Schema& schema) {
  for (const std::string& pattern : request.tables) {
    if (!matches_any_table(pattern, schema))
      warn_once("a client of the feed asks for a table that does not exist so far", request.database, pattern);
  }
}

void FeedWarnings::note_webhook(const std::string& database, bool is_failing, bool is_primary) {
  MutexLock lock(mutex_);
  if (std::exchange(was_primary_, is_primary) != is_primary) webhook_failed_at_.clear();
  webhook_failed_at_.erase(database);
  if (is_failing) webhook_failed_at_[database] = env_->runtime.now();
}

std::vector<FeedWarning> FeedWarnings::current(bool is_primary) {
  std::vector<FeedWarning> found;
  MutexLock lock(mutex_);
  if (const auto first = unreadable_.begin(); first != unreadable_.end()) {
    found.push_back({"changes-table", "the feed of " + first->first + " lacks a table: " + first->second,
                     "give the node a newer SQLite, or add the table to changes.exclude-tables and restart"});
  }
  if (is_primary != was_primary_) webhook_failed_at_.clear();
  std::erase_if(webhook_failed_at_,
                [this](const auto& entry) { return entry.second + kWebhookReportAgeMax < env_->runtime.now(); });
  if (const auto first = webhook_failed_at_.begin(); first != webhook_failed_at_.end()) {
    found.push_back({"changes-webhook", "a webhook does not take the changed rows of " + first->first,
                     "mend the receiver or the sender; the output of 'litefs changes -post' has the cause"});
  }
  return found;
}

}  // namespace litefs::changes
