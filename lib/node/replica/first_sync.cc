#include "node/replica/first_sync.h"

#include <algorithm>

#include "db/apply/replica_files.h"

namespace litefs {
namespace {

constexpr int64_t kSecondNs = 1'000'000'000;
constexpr int64_t kLookNs = kSecondNs / 2;
// So that the looks at very many databases leave the event loop time to get them.
constexpr int64_t kLookForEachNs = 50'000;
constexpr int64_t kReminderFirstNs = 5 * kSecondNs;
// How long a database may take nothing from the primary before it is shown as it was.
constexpr int64_t kStillMaxNs = 30 * kSecondNs;
// How long the node waits for a database that processes from before the start have open, before it is ready without it.
constexpr int64_t kFencedMaxNs = 30 * kSecondNs;
// And for one that the primary cannot read, which this node would seem not to have.
constexpr int64_t kWithheldMaxNs = 10 * kSecondNs;

}  // namespace

FirstSync::FirstSync(Store& store, Clock& clock, const Log& log, Options options)
    : store_(store),
      clock_(clock),
      log_(log),
      options_(std::move(options)),
      started_ns_(clock.monotonic_ns()),
      next_reminder_ns_(started_ns_ + kReminderFirstNs) {}

void FirstSync::connected() {
  connected_ = true;
  list_complete_ = false;
  wanted_.clear();
}

void FirstSync::disconnected() { connected_ = false; }

void FirstSync::joined() {
  has_joined_ = true;
  look_whether_ready();
}

void FirstSync::primary_has(const wire::DatabasesHeld& page) {
  for (const wire::DatabaseHeld& there : page.databases) {
    std::shared_ptr<Database> here = store_.find(there.name);
    if (here && here->replica().shown()) continue;
    // Of one that the primary cannot read now, what it last sent is good until it can.
    const bool readable = there.id.value != 0;
    Wanted& wanted = wanted_[there.name];
    const bool was_shown = here && here->replica().was_shown();
    wanted = Wanted{.id = there.id, .position = there.position, .delays = readable || !was_shown};
    wanted.is_withheld = !readable;
    if (!readable && was_shown) wanted.confirmed = true;
  }
  if (!page.last) return;
  list_complete_ = true;
  want_what_is_here();
  look_at_all();
}

// What the primary does not have goes before anything is served.
void FirstSync::want_what_is_here() {
  for (const std::shared_ptr<Database>& database : store_.all()) {
    if (database->replica().shown() || !database->exists() || wanted_.contains(database->name())) continue;
    wanted_[database->name()] = Wanted{.unknown = true, .delays = true};
  }
}

void FirstSync::started(const DatabaseStart& start) {
  std::shared_ptr<Database> here = store_.find(start.name);
  if (here && here->replica().shown()) return;
  Wanted& wanted = wanted_[start.name];
  if (start.how == wire::DatabaseHow::kUnknown) {
    wanted.unknown = true;
    return;
  }
  // Another one than was listed has been made since: it has no past that could be seen by half.
  if (wanted.id != start.id) wanted = Wanted{.id = start.id, .delays = wanted.delays};
  wanted.unknown = wanted.is_withheld = false;
  wanted.confirmed = start.how == wire::DatabaseHow::kContinue;
}

void FirstSync::copied(const std::string& name) {
  auto it = wanted_.find(name);
  if (it != wanted_.end()) it->second.confirmed = true;
}

bool FirstSync::settled(Database& database, Wanted& wanted) {
  const DatabaseInfo info = database.info();
  if (info.state == DatabaseState::kStopped || database.replica().shown()) return true;
  if (wanted.unknown) return info.size_pages == 0;
  if (!wanted.confirmed || info.state != DatabaseState::kReady) return false;
  // A database that the primary has deleted may never have been here.
  const bool same = wanted.id.value == 0 || info.id == wanted.id || info.size_pages == 0;
  const bool there = same && !info.position.before(wanted.position);
  const bool goes_on = !there && !(database.replica().was_shown() && stands_still(info.position, wanted));
  if (goes_on || info.position == Position()) return false;
  if (info.size_pages == 0) return true;  // it has been deleted
  if (!database.attached()) return false;
  if (!wanted.is_showing) options_.show(database.name());
  wanted.is_showing = true;
  return false;
}

bool FirstSync::stands_still(const Position& position, Wanted& wanted) {
  const int64_t now_ns = clock_.monotonic_ns();
  if (wanted.seen_ns == 0 || wanted.seen != position) {
    wanted.seen = position;
    wanted.seen_ns = now_ns;
  }
  return now_ns - wanted.seen_ns > kStillMaxNs;
}

void FirstSync::look(const std::string& name) {
  auto it = wanted_.find(name);
  std::shared_ptr<Database> database = store_.find(name);
  if (!database) return;
  if (it == wanted_.end()) {
    // Deleted on the primary and made anew, all within what is sent of it.
    const bool made_anew = list_complete_ && !database->replica().shown() && database->attached();
    if (made_anew && connected_ && database->state() == DatabaseState::kReady) options_.show(name);
    return;
  }
  if (!settled(*database, it->second)) return;
  wanted_.erase(it);
  look_whether_ready();
}

void FirstSync::look_at_all() {
  std::vector<std::string> names;
  for (const auto& [name, wanted] : wanted_) names.push_back(name);
  for (const std::string& name : names) look(name);
  look_whether_ready();
}

void FirstSync::look_whether_ready() {
  if (ready_ || !list_complete_ || !has_joined_) return;
  for (const auto& [name, wanted] : wanted_) {
    std::shared_ptr<Database> database = store_.find(name);
    if (wanted.is_withheld && clock_.monotonic_ns() - started_ns_ > kWithheldMaxNs) continue;
    if (wanted.delays && (!database || delays(*database))) return;
  }
  ready_ = true;
  log_.info("this replica has what its primary had when they connected");
  options_.ready();
}

// Whether one that is not shown yet is to be waited for.
bool FirstSync::delays(Database& database) {
  const DatabaseState state = database.state();
  const bool held = (state == DatabaseState::kFenced || database.replica().is_held()) &&
                    clock_.monotonic_ns() - started_ns_ > kFencedMaxNs;
  return state != DatabaseState::kStopped && !held;
}

// The primary is away: its databases as this node last showed them. Answers how many it has looked at.
size_t FirstSync::show_as_last_seen(bool refused) {
  bool all = true, any = false;
  const std::vector<std::shared_ptr<Database>> databases = store_.all();
  for (const std::shared_ptr<Database>& database : databases) {
    any = any || database->replica().was_shown();
    if (database->replica().shown() || !(database->replica().was_shown() || database->exists())) continue;
    if (delays(*database)) all = false;
    if (database->replica().was_shown() && database->attached()) options_.show(database->name());
  }
  if (ready_ || !any || !all) return databases.size();
  ready_ = true;
  log_.warning(refused ? "the primary and this replica do not agree; it serves what it last had from it"
                       : "the primary cannot be reached; this replica serves what it last had from it")
      .kv("primary", primary_url_)
      .kv("error", primary_url_.empty() ? "none is elected" : trouble_);
  options_.ready();
  return databases.size();
}

void FirstSync::tick(const std::string& primary_url, const std::string& trouble, bool refused) {
  primary_url_ = primary_url;
  trouble_ = trouble;
  const int64_t now_ns = clock_.monotonic_ns();
  if (now_ns < next_look_ns_) return;
  next_look_ns_ = now_ns + kLookNs + static_cast<int64_t>(wanted_.size()) * kLookForEachNs;
  for (auto& [name, wanted] : wanted_) wanted.is_showing = false;  // it may have failed
  look_at_all();  // a database that other processes held may be free again
  if (!connected_ && now_ns - started_ns_ >= options_.primary_wait_ms * 1'000'000)
    next_look_ns_ += static_cast<int64_t>(show_as_last_seen(refused)) * kLookForEachNs;
  if (ready_ || now_ns < next_reminder_ns_) return;
  log_.info("applications wait").kv("for", waits_for());
  next_reminder_ns_ = now_ns + std::chrono::nanoseconds(reminder_pause_.next()).count();
}

std::vector<std::string> FirstSync::withheld() const {
  std::vector<std::string> names;
  for (const auto& [name, wanted] : wanted_) {
    if (wanted.is_withheld) names.push_back(name);
  }
  return names;
}

std::string FirstSync::waits_for() const {
  if (ready_) return "";
  if (!connected_ && primary_url_.empty()) return "a primary to be elected";
  if (!connected_) {
    return "the primary, " + primary_url_ + (trouble_.empty() ? "" : ": " + trouble_);
  }
  if (!has_joined_) return "the cluster's id to be stored in data.dir";
  size_t count = 0;
  std::string first;
  for (const auto& [name, wanted] : wanted_) {
    if (!wanted.delays) continue;
    if (count++ == 0) first = name;
  }
  if (count == 0) return "the primary's list of databases";
  return std::to_string(count) + (count == 1 ? " database" : " databases") + " to be as on the primary: '" + first +
         "'" + (count > 1 ? ", ..." : "");
}

}  // namespace litefs
