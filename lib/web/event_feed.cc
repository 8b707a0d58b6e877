#include "web/event_feed.h"

#include <unordered_map>

#include "base/json_writer.h"
#include "base/time_text.h"
#include "db/store.h"
#include "node/node.h"
#include "node/status/node_role.h"
#include "web/answers.h"
#include "web/event_replay.h"

namespace litefs {
namespace {

// Between rounds. To write to a client and to wake it takes some 20 us: so all rounds take under 1 % of a core.
constexpr int64_t kRoundPauseMsEach = 4;
// A replica hears of its primary's positions by heartbeats, so it takes some of them to know that it has had all.
constexpr int64_t kAheadMaxMs = 3000;

std::string transaction_line(const std::string& name, const TransactionInfo& transaction) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object().key("type").value("tx").key("db").value(name).key("data").begin_object();
  json.key("txID").value(hex16(transaction.position.txid.value));
  json.key("postApplyChecksum").value(hex16(transaction.position.checksum.value));
  json.key("pageSize").value(transaction.page_size).key("commit").value(transaction.size_pages);
  json.key("timestamp").value(rfc3339_text(transaction.wall_ms));
  if (transaction.is_behind_gap) json.key("gap").value(true);
  return json.end_object().end_object().take();
}

}  // namespace

struct EventFeed::Client {
  // What it is to get of a round.
  std::string lines_of(const std::vector<Event>& events) {
    std::string lines;
    bool is_taken = false;
    for (size_t i = 0; i < events.size(); ++i) {
      const std::string& name = events[i].name;
      if (i == 0 || name != events[i - 1].name) is_taken = filter.takes(name);
      TransactionInfo transaction = events[i].transaction;
      if (is_taken && is_new(name, transaction)) lines += transaction_line(name, transaction);
    }
    return lines;
  }

  // Marks the transaction where it does not follow what the client has seen.
  bool is_new(const std::string& name, TransactionInfo& transaction) {
    const Position& now = transaction.position;
    if (to_replay.contains(name)) {
      if (name == to_replay.begin()->first) passed_by = now;
      return false;
    }
    const auto found = replayed.find(name);
    if (found == replayed.end()) return true;
    Position& seen = found->second;
    if (seen.epoch == Epoch()) seen.epoch = now.epoch;  // the database has come only now
    const bool differs = now.txid == seen.txid && seen.checksum != Checksum() && now.checksum != seen.checksum;
    if (!seen.before(now) && !differs) return false;
    transaction.is_behind_gap |= now.txid.value != seen.txid.value + 1;
    replayed.erase(found);
    return true;
  }

  void take(const EventReplay::Part& part) {
    auto& [name, seen] = *to_replay.begin();
    std::string lines;
    for (const TransactionInfo& transaction : part.transactions) lines += transaction_line(name, transaction);
    exchange->write(as_bytes(lines));
    if (!part.transactions.empty()) seen = part.transactions.back().position;
    if (seen.txid < part.present.txid || part.present.before(passed_by)) return;
    if (part.present.txid < seen.txid) ahead.push_back(name);
    // What a later epoch brings is told in any case: it may replace what the client has seen on another node.
    seen.epoch = part.present.epoch;
    replayed.insert(to_replay.extract(to_replay.begin()));
    replay.reset();
  }

  HttpExchangePtr exchange;
  DatabaseFilter filter;
  // What it has seen of each database for which it resumes: until its replay ends, and then until a round has more.
  std::map<std::string, Position> to_replay, replayed;
  std::vector<std::string> ahead;  // those of which it has seen more than this node had
  bool may_be_ahead = true;
  int64_t since_ms = 0;
  // Of the first in to_replay.
  std::shared_ptr<EventReplay> replay;
  Position passed_by;  // in a round, since the reading of the last part began
};

EventFeed::EventFeed(Node& node, WebThreads& threads)
    : node_(node),
      threads_(threads),
      pause_(threads.loop().timer([this] { run_round(); })),
      second_look_(threads.loop().timer([this] { look_at_clients_ahead(); })) {}

EventFeed::~EventFeed() { node_.watchers().remove(*this); }

Status EventFeed::follow(const HttpExchangePtr& exchange) {
  const auto client = std::make_shared<Client>();
  client->exchange = exchange;
  client->since_ms = threads_.loop().now_ms();
  if (const auto pattern = TRY(parameter(*exchange, "match", parse_pattern))) client->filter.globs = {*pattern};
  for (const std::string& since : exchange->request().query_all("since")) {
    const size_t colon = since.rfind(':');
    if (colon == std::string::npos) return Error(ErrorCode::kInvalid, "since: '" + since + "' is not NAME:TXID");
    const std::string name = since.substr(0, colon);
    if (client->filter.takes(name)) client->to_replay[name] = TRY(parse_txid_or_position(since.substr(colon + 1)));
  }
  if (clients_.size() == kClientsMax) return too_many("streams of events");
  exchange->begin({200, {{{"Content-Type", "application/x-ndjson"}, {"Cache-Control", "no-store"}}}});
  if (exchange->request().method == "HEAD") {
    exchange->end();
    return {};
  }
  if (clients_.empty()) node_.watchers().add(*this);
  send_news();  // which are from before its time
  exchange->write(as_bytes(role_line("init")));
  exchange->on_gone([this] { drop_ended(); });
  if (!client->to_replay.empty()) exchange->on_drained([this] { replay_next(); });
  clients_.push_back(client);
  return {};
}

void EventFeed::end_all() {
  send_news();
  for (const std::shared_ptr<Client>& client : clients_) client->exchange->end();
  drop_ended();
}

void EventFeed::drop_ended() {
  clients_.remove_if([](const auto& client) { return client->exchange->is_over(); });
  if (clients_.empty()) node_.watchers().remove(*this);
}

// ---- on the threads that commit ----

void EventFeed::position_moved(const std::string& name, std::span<const TransactionInfo> steps) {
  MutexLock lock(mutex_);
  for (const TransactionInfo& step : steps) events_.push_back({name, step});
  if (events_.size() > events_max_) {
    keep_last_of_each(events_);
    events_max_ = events_.size() + kLinesPerSecond;
  }
  ask_for_round();
}

void EventFeed::role_changed() {
  MutexLock lock(mutex_);
  ask_for_round();
}

void EventFeed::ask_for_round() {
  has_news_ = true;
  if (!std::exchange(is_round_coming_, true)) threads_.loop().post([this] { run_round(); });
}

void EventFeed::keep_last_of_each(std::vector<Event>& events) {
  std::vector<Event> kept;
  std::unordered_map<std::string_view, size_t> places;
  for (auto event = events.rbegin(); event != events.rend(); ++event) {
    const auto [place, is_last] = places.try_emplace(event->name, kept.size());
    if (is_last) kept.push_back(*event);
    if (!is_last) kept[place->second].transaction.is_behind_gap = true;
  }
  events.assign(kept.rbegin(), kept.rend());
}

// ---- rounds ----

void EventFeed::run_round() {
  {
    MutexLock lock(mutex_);
    is_round_coming_ = std::exchange(has_news_, false);
    if (!is_round_coming_) return;
  }
  cut_off_slow_clients();
  send_news();
  drop_ended();
  replay_next();
  pause_->start(kRoundPauseMsEach * static_cast<int64_t>(clients_.size()));
}

void EventFeed::cut_off_slow_clients() {
  size_t unread_bytes = 0;
  for (const std::shared_ptr<Client>& client : clients_) unread_bytes += client->exchange->queued_bytes();
  if (unread_bytes <= kUnreadBytesMax) return;
  for (const std::shared_ptr<Client>& client : clients_) {
    if (client->exchange->queued_bytes() > kUnreadBytesMax / clients_.size()) client->exchange->abort();
  }
}

size_t EventFeed::count_lines(const std::vector<Event>& events) const {
  std::unordered_map<std::string, size_t> counts;
  for (const Event& event : events) ++counts[event.name];
  size_t lines = 0;
  for (const auto& [name, count] : counts) {
    for (const std::shared_ptr<Client>& client : clients_) lines += client->filter.takes(name) ? count : 0;
  }
  return lines;
}

std::vector<EventFeed::Event> EventFeed::take_events() {
  std::vector<Event> events;
  {
    MutexLock lock(mutex_);
    events.swap(events_);
  }
  const int64_t now_ms = threads_.loop().now_ms();
  const auto passed_ms = static_cast<uint64_t>(now_ms - std::exchange(allowed_ms_, now_ms));
  lines_allowed_ = std::min<uint64_t>(lines_allowed_ + passed_ms * kLinesPerSecond / 1000, kLinesPerSecond);
  if (count_lines(events) > lines_allowed_) keep_last_of_each(events);
  lines_allowed_ -= std::min(lines_allowed_, count_lines(events));
  return events;
}

void EventFeed::send_news() {
  const std::vector<Event> events = take_events();
  const bool is_primary = node_.role() == NodeRole::kPrimary;
  const std::pair role(is_primary, is_primary ? "" : node_.primary_hostname());
  const std::string change = std::exchange(role_, role) != role ? role_line("primaryChange") : "";
  if (events.empty() && change.empty()) return;
  std::shared_ptr<std::string> for_all;
  for (const std::shared_ptr<Client>& client : clients_) {
    const bool is_plain = client->filter.takes_all() && client->to_replay.empty() && client->replayed.empty();
    const auto lines = is_plain && for_all ? for_all : std::make_shared<std::string>(change + client->lines_of(events));
    if (is_plain) for_all = lines;
    client->exchange->write(lines, as_bytes(*lines));
  }
}

std::string EventFeed::role_line(const char* type) const {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object().key("type").value(type).key("data").begin_object().key("isPrimary").value(role_.first);
  if (!role_.second.empty()) json.key("hostname").value(role_.second);
  return json.end_object().end_object().take();
}

// What a client has seen, and this node lacks though it has had all since the client came, a failover has lost.
void EventFeed::look_at_clients_ahead() {
  const std::optional<int64_t> lag_ms = node_.lag_ms();
  is_second_look_due_ = false;
  for (const std::shared_ptr<Client>& client : clients_) {
    if (client->ahead.empty()) continue;
    if (!lag_ms || threads_.loop().now_ms() - *lag_ms < client->since_ms + kAheadMaxMs || !client->to_replay.empty()) {
      is_second_look_due_ = true;
      continue;
    }
    client->may_be_ahead = false;
    for (const std::string& name : std::exchange(client->ahead, {}))
      client->to_replay.insert(client->replayed.extract(name));
  }
  if (is_second_look_due_) second_look_->start(kAheadMaxMs);
  replay_next();
}

// One part at a time, for the clients in turn that have taken all that was sent.
void EventFeed::replay_next() {
  if (node_.role() == NodeRole::kStarting) return;  // its databases are not open yet
  const auto next = std::find_if(clients_.begin(), clients_.end(), [](const auto& client) {
    return !client->to_replay.empty() && client->exchange->queued_bytes() == 0;
  });
  if (next == clients_.end() || std::exchange(is_replaying_, true)) return;
  const std::shared_ptr<Client> client = *next;
  clients_.splice(clients_.end(), clients_, next);
  if (!client->replay) client->replay = std::make_shared<EventReplay>();
  client->passed_by = Position();
  threads_.work(
      [&node = node_, replay = client->replay, seen = *client->to_replay.begin(),
       may_come = client->may_be_ahead && !role_.first] {
        return replay->read(node.store().find(seen.first).get(), seen.second, may_come,
                            node.environment().clock.wall_ms());
      },
      [this, client](const EventReplay::Part& part) {
        client->take(part);
        if (!client->ahead.empty() && !std::exchange(is_second_look_due_, true)) second_look_->start(kAheadMaxMs);
        is_replaying_ = false;
        replay_next();
      });
}

}  // namespace litefs
