// The functions of Database. A part of litefs/node.hpp.
#ifndef LITEFS_DETAIL_DATABASE_HPP
#define LITEFS_DETAIL_DATABASE_HPP

#include <future>
#include <litefs/detail/connection.hpp>

namespace litefs {
inline namespace v1 {
namespace detail {

// Ends with a null pointer, and points into `texts`. Without texts its data() is null, which means all tables.
inline std::vector<const char*> c_array(const std::vector<std::string>& texts) {
  if (texts.empty()) return {};
  std::vector<const char*> array(texts.size() + 1);
  std::transform(texts.begin(), texts.end(), array.begin(), c_text);
  return array;
}

inline litefs_moment c_moment(const Moment& moment) {
  litefs_moment c{0, 0, 0};
  if (const auto* position = std::get_if<Position>(&moment)) c = {position->txid, position->checksum, 0};
  if (const auto* time = std::get_if<Time>(&moment))
    c.time_ms = std::chrono::floor<std::chrono::milliseconds>(time->time_since_epoch()).count();
  // To the C interface, zero means the newest state.
  if (moment.index() != 0 && c.txid == 0 && c.time_ms <= 0) throw Error(Errc::invalid, "the position or time is zero");
  return c;
}

inline Restored restored_of(const litefs_restored& c) {
  Restored restored{position_of(c.position), time_of(c.time_ms), {}, c.detail};
  if (c.undo.time_ms != 0) restored.way_back = time_of(c.undo.time_ms);
  if (c.undo.txid != 0) restored.way_back = Position{c.undo.txid, c.undo.checksum};
  return restored;
}

// Makes changes of events and differences, which have the same members. Rows share the names of their columns.
class ChangeMaker {
 public:
  template <class Event>
  Change make(const Event& event) {
    const char* const* const end = event.columns + event.column_count;
    if (!columns_ || !std::equal(columns_->begin(), columns_->end(), event.columns, end))
      columns_ = std::make_shared<const std::vector<std::string>>(event.columns, end);
    using Kind = Change::Kind;
    const Kind kind = !event.before ? Kind::inserted : event.after ? Kind::updated : Kind::deleted;
    return {kind, event.table, event.rowid, row_of(event.before), row_of(event.after)};
  }

 private:
  std::optional<Row> row_of(const litefs_cell* cells) const {
    if (cells == nullptr) return std::nullopt;
    Row row{columns_, std::vector<Value>(columns_->size())};
    std::transform(cells, cells + columns_->size(), row.values.begin(), value_of);
    return row;
  }

  std::shared_ptr<const std::vector<std::string>> columns_;
};

// Collects events. True: `transaction` is complete.
inline bool add_event(const litefs_event& event, ChangeMaker& maker, Transaction& transaction) {
  if (event.kind == LITEFS_EVENT_SNAPSHOT) transaction.is_snapshot = true;
  if (event.kind >= LITEFS_EVENT_INSERT && event.kind <= LITEFS_EVENT_DROP) {
    Change& change = transaction.changes.emplace_back(maker.make(event));
    change.sql = event.sql;
    if (event.kind == LITEFS_EVENT_RESET) change.kind = Change::Kind::table_reset;
    if (event.kind == LITEFS_EVENT_COLUMNS) change.kind = Change::Kind::columns_added;
    if (event.kind == LITEFS_EVENT_DROP) change.kind = Change::Kind::table_dropped;
  }
  if (event.kind != LITEFS_EVENT_COMMIT) return false;
  transaction.position = position_of(event.position);
  transaction.time = time_of(event.time_ms);
  transaction.is_gap = event.is_gap != 0;
  transaction.is_failover = event.is_failover != 0;
  return true;
}

inline void follow_rows(OpenedNode& node, const std::string& name, const Follow& follow, const std::stop_token& stop,
                        const std::function<void()>& ready, const std::function<void(const Transaction&)>& receive) {
  Call call(node, stop);
  call.control()->wait_ms = UINT_MAX;
  const std::vector<const char*> tables = c_array(follow.tables);
  const Position since = follow.since.value_or(Position());
  const litefs_follow_request request{
      sizeof request, name.c_str(), tables.data(), {0, since.txid, since.checksum}, follow.snapshot ? 1 : 0, 0};
  ChangeMaker maker;
  Transaction transaction;
  each_of<litefs_event>(
      [&](auto each, void* context) { return litefs_follow(call.handle(), &request, each, context, call.control()); },
      [&](const litefs_event& event) {
        if (stop.stop_requested()) throw Error(Errc::cancelled, "the subscription has ended");
        if (event.kind == LITEFS_EVENT_READY) ready();
        if (!add_event(event, maker, transaction)) return;
        const Transaction whole = std::exchange(transaction, {});
        if (follow.all_commits || whole.is_snapshot || whole.is_failover || !whole.changes.empty()) receive(whole);
      });
}

}  // namespace detail

inline Database::Database(std::shared_ptr<detail::OpenedNode> node, std::string name)
    : node_(std::move(node)), name_(std::move(name)) {
  // SQLite would open a database that is not replicated for either.
  if (*detail::c_text(name_) == 0 || name_ == ":memory:")
    throw Error(Errc::invalid, "'" + name_ + "' cannot be the name of a replicated database");
}

inline Position Database::position() const {
  litefs_position position{};
  detail::check(litefs_get_position(detail::Call(*node_).handle(), name_.c_str(), &position));
  return detail::position_of(position);
}

inline void Database::wait_for(const Position& position, const Wait& wait) const {
  const detail::Call call(*node_, wait);
  const litefs_position wanted{0, position.txid, position.checksum};
  detail::check(litefs_wait_position(call.handle(), name_.c_str(), &wanted, call.milliseconds()));
}

inline Task Database::async_wait_for(const Position& position, Done done, const Wait& wait) const {
  const auto ask = [name = name_, wanted = litefs_position{0, position.txid, position.checksum}](litefs_node* node) {
    return litefs_wait_position(node, name.c_str(), &wanted, 0);
  };
  return node_->start_wait(ask, std::move(done), wait);
}

inline void Database::wait_for_table(const std::string& table, const Wait& wait) const {
  const auto deadline = detail::Clock::now() + wait.timeout.value_or(detail::kWaitDefault);
  for (Position next{.txid = 1};;) {
    wait_for(next, {deadline - detail::Clock::now(), wait.stop});
    next.txid = position().txid + 1;
    try {
      const Connection db = connect(wait.stop);
      if (!db.execute("SELECT 1 FROM sqlite_master WHERE name = ? COLLATE NOCASE", {table}).empty()) return;
    } catch (const Error& error) {
      if (error.code() != Errc::busy && error.code() != Errc::not_found) throw;
      if (error.code() == Errc::busy) next.txid = 1;  // the node is starting, or a transaction has kept readers out
    }
    if (detail::Clock::now() >= deadline) throw Error(Errc::timed_out, "'" + name_ + "' has no table '" + table + "'");
  }
}

inline Position Database::catch_up(const Wait& wait) const {
  detail::Call call(*node_, wait);
  litefs_position position{};
  detail::check(litefs_catch_up(call.handle(), name_.c_str(), &position, call.control()));
  return detail::position_of(position);
}

inline Task Database::async_catch_up(Done done, const Wait& wait) const {
  return node_->start([self = *this, done = std::move(done), wait](const std::stop_token& ended) {
    std::stop_source either;
    const auto stop = [&] { either.request_stop(); };
    const std::stop_callback by_task(ended, stop);
    const std::stop_callback by_caller(wait.stop, stop);
    std::error_code outcome;
    try {
      self.catch_up({wait.timeout.value_or(detail::kWaitDefault), either.get_token()});
    } catch (const Error& error) {
      outcome = error.code();
    }
    if (!ended.stop_requested()) done(outcome);
  });
}

inline Task Database::subscribe(Follow follow, std::function<void(const Transaction&)> receive,
                                const Wait& wait) const {
  constexpr std::chrono::milliseconds kLookEvery{50};
  // To the C interface, zero means the present.
  if (follow.since && follow.since->txid == 0 && !follow.snapshot)
    throw Error(Errc::invalid, "`since` is zero; a subscription that begins with nothing needs `snapshot`");
  const auto started = std::make_shared<std::promise<void>>();
  std::future<void> start = started->get_future();
  const detail::Call call(*node_, wait);
  Task task = node_->start(
      [self = *this, follow = std::move(follow), receive = std::move(receive), started](const std::stop_token& stop) {
        bool is_ready = false;
        const auto ready = [&] {
          is_ready = true;
          started->set_value();
        };
        try {
          detail::follow_rows(*self.node_, self.name_, follow, stop, ready, receive);
        } catch (...) {
          if (is_ready) throw;
          started->set_exception(std::current_exception());
        }
      });
  const auto deadline = detail::Clock::now() + std::chrono::milliseconds(call.milliseconds());
  while (start.wait_for(kLookEvery) == std::future_status::timeout) {
    if (call.is_cancelled()) throw Error(Errc::cancelled, "the subscription was cancelled before it began");
    if (detail::Clock::now() >= deadline)
      throw Error(Errc::timed_out,
                  "the feed of '" + name_ + "' has not begun: this node lacks the database or `since`");
  }
  start.get();
  return task;
}

inline void Database::wait_for_backup(const Wait& wait) const {
  const detail::Call call(*node_, wait);
  detail::check(litefs_backup_sync(call.handle(), name_.c_str(), call.milliseconds()));
}

inline std::vector<PastTransaction> Database::history(const Range& range, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const std::vector<const char*> tables = detail::c_array(range.tables);
  const litefs_range c{sizeof c, name_.c_str(), detail::c_moment(range.since), detail::c_moment(range.until),
                       tables.data()};
  return detail::list_of<litefs_past_transaction>(
      [&](auto each, void* context) { return litefs_history(call.handle(), &c, each, context, call.control()); },
      [](const litefs_past_transaction& past) {
        PastTransaction transaction{detail::position_of(past.position), detail::time_of(past.time_ms),
                                    past.is_gap != 0};
        for (const litefs_table_counts* one = past.tables; one != past.tables + past.table_count; ++one) {
          transaction.tables.push_back(
              {one->table, one->inserted, one->updated, one->deleted, one->schema, one->is_unreadable != 0});
        }
        return transaction;
      });
}

inline std::vector<Change> Database::diff(const Range& range, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const std::vector<const char*> tables = detail::c_array(range.tables);
  const litefs_range c{sizeof c, name_.c_str(), detail::c_moment(range.since), detail::c_moment(range.until),
                       tables.data()};
  detail::ChangeMaker maker;
  return detail::list_of<litefs_difference>(
      [&](auto each, void* context) { return litefs_diff(call.handle(), &c, each, context, call.control()); },
      [&](const litefs_difference& difference) { return maker.make(difference); });
}

inline Undone Database::undo(const Undo& undo, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const std::vector<const char*> tables = detail::c_array(undo.tables);
  litefs_undo_request request = LITEFS_UNDO_REQUEST_INIT;
  request.database = name_.c_str();
  request.first_txid = undo.first_txid == 0 ? undo.last.txid : undo.first_txid;
  request.last_txid = undo.last.txid;
  request.last_checksum = undo.last.checksum;
  request.tables = tables.data();
  request.is_trial = undo.is_trial ? 1 : 0;
  request.skips_conflicts = undo.skips_conflicts ? 1 : 0;
  Undone undone;
  const auto start = [&](auto take, void* context) {
    const int result = litefs_undo(call.handle(), &request, take, context, call.control());
    return result == LITEFS_DIVERGED && undo.is_trial && !undone.conflicts.empty() ? LITEFS_OK : result;
  };
  detail::each_of<litefs_undone, void>(start, [&](const litefs_undone& c) {
    undone.txid = c.txid;
    for (const litefs_undone_table* table = c.tables; table != c.tables + c.table_count; ++table) {
      undone.restored += table->restored;
      undone.reverted += table->reverted;
      undone.removed += table->removed;
    }
    for (const litefs_conflict* one = c.conflicts; one != c.conflicts + c.conflict_count; ++one)
      undone.conflicts.push_back({one->table, one->key, one->why});
  });
  return undone;
}

inline Restored Database::restore(const Moment& moment, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const litefs_restore_request c{sizeof c, name_.c_str(), detail::c_moment(moment), 0, nullptr, nullptr};
  const auto start = [&](auto each, void* context) {
    return litefs_restore(call.handle(), &c, each, context, call.control());
  };
  return detail::list_of<litefs_restored>(start, detail::restored_of).at(0);
}

inline Restored Database::restore_to(const std::filesystem::path& file, const Moment& moment, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const litefs_restore_request c{sizeof c, name_.c_str(), detail::c_moment(moment), 0, nullptr, nullptr};
  const auto start = [&](auto each, void* context) {
    return litefs_restore_to(call.handle(), &c, detail::c_text(file.native()), each, context, call.control());
  };
  return detail::list_of<litefs_restored>(start, detail::restored_of).at(0);
}

inline Position Database::import_from(const std::filesystem::path& file, const Wait& wait) const {
  detail::Call call(*node_, wait);
  litefs_import_request c = LITEFS_IMPORT_REQUEST_INIT;
  c.database = name_.c_str();
  c.file = detail::c_text(file.native());
  c.keeps_present = 1;
  const auto start = [&](auto take, void* context) {
    return litefs_import(call.handle(), &c, take, context, call.control());
  };
  return detail::list_of<litefs_transferred, void>(start, detail::transferred_position).at(0);
}

inline Position Database::export_to(const std::filesystem::path& file, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const litefs_export_request c{sizeof c, name_.c_str(), detail::c_text(file.native()), 0};
  const auto start = [&](auto take, void* context) {
    return litefs_export(call.handle(), &c, take, context, call.control());
  };
  return detail::list_of<litefs_transferred, void>(start, detail::transferred_position).at(0);
}

inline bool Database::remove(bool force, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const int result = litefs_delete_confirmed(call.handle(), name_.c_str(), force ? 1 : 0, call.control());
  if (result != LITEFS_NOT_FOUND) detail::check(result);
  return result == LITEFS_OK;
}

inline Position Database::undelete(const Wait& wait) const {
  detail::Call call(*node_, wait);
  const litefs_undelete_request c{sizeof c, name_.c_str(), nullptr, 0};
  const auto start = [&](auto take, void* context) {
    return litefs_undelete(call.handle(), &c, take, context, call.control());
  };
  return detail::list_of<litefs_transferred, void>(start, detail::transferred_position).at(0);
}

}  // namespace v1
}  // namespace litefs

#endif  // LITEFS_DETAIL_DATABASE_HPP
