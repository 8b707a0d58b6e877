// What an operator should know of feeds that work. A doubtful choice of tables is logged once for all databases. An
// unreadable table and a failing webhook are problems for as long as they last.
//
// Thread rule: any thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "changes/event_lines.h"

namespace litefs::changes {

class FeedWarnings {
 public:
  explicit FeedWarnings(const ChangesOptions& options) : tables_(TableChoice::of(options)) {}

  // Before any other call.
  void attach(const NodeEnvironment& environment) { env_ = &environment; }
  // `former` is the database's schema of the last call, or null.
  void review(const std::string& database, const rows::Schema* former, const rows::Schema& schema);
  // For the names or patterns that a client has asked for.
  void review_request(const FeedRequest& request, const rows::Schema& schema);
  // A sender may move with the primary's role, so its report holds only while `is_primary` stays the same.
  void note_webhook(const std::string& database, bool is_failing, bool is_primary);
  std::vector<FeedWarning> current(bool is_primary);

 private:
  void warn_once(const char* message, const std::string& database, const std::string& table, bool applies = true);

  const TableChoice tables_;
  const NodeEnvironment* env_ = nullptr;
  Mutex mutex_;                                                              // a leaf
  std::map<std::string, std::set<std::string>> settled_ GUARDED_BY(mutex_);  // tables, by message
  // These two are by database.
  std::map<std::string, std::string> unreadable_ GUARDED_BY(mutex_);
  std::map<std::string, Runtime::TimePoint> webhook_failed_at_ GUARDED_BY(mutex_);
  bool was_primary_ GUARDED_BY(mutex_) = false;  // at those reports
};

}  // namespace litefs::changes
