// The functions of Node. A part of litefs/node.hpp.
#ifndef LITEFS_DETAIL_NODE_HPP
#define LITEFS_DETAIL_NODE_HPP

#include <litefs/detail/opened_node.hpp>
#include <map>

namespace litefs {
inline namespace v1 {
namespace detail {

template <class Ask>
std::string text_of(const Ask& ask) {
  char* text = nullptr;
  check(ask(&text));
  return std::unique_ptr<char, void (*)(void*)>(text, litefs_free).get();
}

// For the C functions that take only a callback and a control.
template <class Item, class Answer, class Convert>
auto listed_by(int (*list)(litefs_node*, Answer (*)(void*, const Item*), void*, const litefs_control*),
               OpenedNode& node, const Wait& wait, const Convert& convert) {
  Call call(node, wait);
  return list_of<Item, Answer>(
      [&](auto each, void* context) { return list(call.handle(), each, context, call.control()); }, convert);
}

inline std::vector<Problem> incidents_of(OpenedNode& node, const Wait& wait) {
  return listed_by(litefs_list_incidents, node, wait, [](const litefs_incident& c) {
    return Problem{c.id, c.kind, c.host_name, c.what, c.remedy, time_of(c.time_ms), c.is_outage != 0, c.lasts != 0};
  });
}

inline Verified verified_of(const litefs_verified& c) { return {c.database, position_of(c.position), c.checked_bytes}; }

inline void change_members(OpenedNode& node, int action, const std::string& member, bool is_voter, const Wait& wait) {
  Call call(node, wait);
  const litefs_members_request request{sizeof request, action, c_text(member), 0, is_voter ? 0 : 1};
  check(litefs_change_members(call.handle(), &request, call.control()));
}

inline void work_for_term(const OpenedNode& node, const std::function<void(std::stop_token)>& work,
                          const std::stop_token& stop) {
  do {  // NOLINT(*-avoid-do-while): a pause comes only between two runs
    try {
      return work(stop);
    } catch (...) {
      if (!stop.stop_requested()) node.log_failure("the primary's work");
    }
  } while (detail::sleep_until(stop, detail::Clock::now() + std::chrono::seconds(1)));
}

}  // namespace detail

inline Node::Node(const Options& options) : node_(detail::OpenedNode::open(options)) {}

inline void Node::close() const { node_->close(); }

inline Database Node::database(std::string name) const { return {node_, std::move(name)}; }

inline std::vector<DatabaseInfo> Node::databases() const {
  const detail::Call call(*node_);
  return detail::list_of<litefs_database>(
      [&](auto each, void* context) { return litefs_list_databases(call.handle(), each, context); },
      [](const litefs_database& c) {
        return DatabaseInfo{c.name, std::string_view(c.state) == "ready", c.detail, detail::position_of(c.position),
                            c.size_bytes};
      });
}

inline void Node::wait_until_ready(const Wait& wait) const {
  const detail::Call call(*node_, wait);
  detail::check(litefs_wait_ready(call.handle(), call.milliseconds()));
}

inline Task Node::async_wait_until_ready(Done done, const Wait& wait) const {
  return node_->start_wait([](litefs_node* node) { return litefs_wait_ready(node, 0); }, std::move(done), wait);
}

inline Role Node::role() const {
  int role = 0;
  detail::check(litefs_role(detail::Call(*node_).handle(), &role));
  return static_cast<Role>(role);
}

inline std::string Node::primary() const {
  return detail::text_of([&](char** text) { return litefs_primary(detail::Call(*node_).handle(), text); });
}

inline std::optional<std::chrono::milliseconds> Node::lag() const {
  litefs_int64 lag_ms = 0;
  const int result = litefs_lag(detail::Call(*node_).handle(), &lag_ms);
  if (result == LITEFS_UNAVAILABLE) return std::nullopt;
  detail::check(result);
  return std::chrono::milliseconds(lag_ms);
}

inline Task Node::on_role(std::function<void(Role, const std::string&)> told) const {
  return node_->start([&changes = node_->changes(), told = std::move(told)](const std::stop_token& stop) {
    for (std::uint64_t seen = 0;;) {
      std::unique_lock lock(changes.mutex);
      changes.changed.wait(lock, stop, [&] { return changes.role_count != seen; });
      if (stop.stop_requested()) return;
      seen = changes.role_count;
      const Role role = changes.role;
      const std::string primary = changes.primary;
      lock.unlock();
      told(role, primary);
    }
  });
}

inline Task Node::while_primary(std::function<void(std::stop_token)> work) const {
  return node_->start([&node = *node_, work = std::move(work)](const std::stop_token& stop) {
    detail::Changes& changes = node.changes();
    for (std::stop_token term;;) {
      std::unique_lock lock(changes.mutex);
      changes.changed.wait(lock, stop,
                           [&] { return changes.term.stop_possible() && changes.term.get_token() != term; });
      if (stop.stop_requested()) return;
      term = changes.term.get_token();
      lock.unlock();
      std::stop_source either;
      const auto end = [&] { either.request_stop(); };
      const std::stop_callback by_task(stop, end);
      const std::stop_callback by_role(term, end);
      detail::work_for_term(node, work, either.get_token());
    }
  });
}

inline void Node::promote(std::stop_token stop) const {
  detail::check(litefs_promote(detail::Call(*node_, std::move(stop)).handle()));
}

inline void Node::hand_off(const std::string& successor, std::stop_token stop) const {
  const detail::Call call(*node_, std::move(stop));
  detail::check(litefs_handoff(call.handle(), successor.empty() ? nullptr : detail::c_text(successor)));
}

inline std::vector<Problem> Node::problems(const Wait& wait) const {
  std::vector<Problem> problems = detail::incidents_of(*node_, wait);
  std::erase_if(problems, [](const Problem& problem) { return !problem.lasts; });
  return problems;
}

inline Task Node::on_problem(std::function<void(const Problem&)> told) const {
  std::map<std::uint64_t, bool> past;  // whether each lasted when it was last seen
  for (const Problem& problem : detail::incidents_of(*node_, {})) past[problem.id] = false;
  return node_->start([&node = *node_, past, told = std::move(told)](const std::stop_token& stop) mutable {
    do {  // NOLINT(*-avoid-do-while): the first look comes at once
      std::vector<Problem> problems;
      try {
        problems = detail::incidents_of(node, stop);
      } catch (const Error&) {
        continue;  // the node may be passing to another process
      }
      const std::map<std::uint64_t, bool> before = std::exchange(past, {});
      for (const Problem& problem : problems) {
        past[problem.id] = problem.lasts;
        const auto known = before.find(problem.id);
        if ((known == before.end() || known->second != problem.lasts) && !stop.stop_requested()) told(problem);
      }
    } while (detail::sleep_until(stop, detail::Clock::now() + std::chrono::seconds(1)));
  });
}

inline Status Node::status(const Wait& wait) const {
  const auto convert = [](const litefs_status& c) {
    return Status{static_cast<Role>(c.role), c.host_name, c.node_id, c.cluster_id, c.epoch, c.primary_url, c.json};
  };
  return detail::listed_by(litefs_get_status, *node_, wait, convert).at(0);
}

inline std::vector<Metric> Node::metrics(const Wait& wait) const {
  return detail::listed_by(litefs_list_metrics, *node_, wait, [](const litefs_metric& c) {
    return Metric{c.name, c.labels, c.value};
  });
}

inline std::string Node::metrics_text(const Wait& wait) const {
  detail::Call call(*node_, wait);
  return detail::text_of([&](char** text) { return litefs_metrics(call.handle(), text, call.control()); });
}

inline void Node::sync(const Wait& wait) const {
  detail::Call call(*node_, wait);
  detail::check(litefs_sync(call.handle(), nullptr, call.control()));
}

inline std::vector<Verified> Node::verify(const Wait& wait) const {
  detail::Call call(*node_, wait);
  return detail::list_of<litefs_verified>(
      [&](auto each, void* context) { return litefs_verify(call.handle(), nullptr, each, context, call.control()); },
      detail::verified_of);
}

inline std::vector<Verified> Node::verify_backup(const Wait& wait) const {
  detail::Call call(*node_, wait);
  return detail::list_of<litefs_verified>(
      [&](auto each, void* context) {
        return litefs_verify_backup(call.handle(), nullptr, 0, each, context, call.control());
      },
      detail::verified_of);
}

inline std::vector<BackupSpan> Node::backup_spans(const Wait& wait) const {
  return detail::listed_by(litefs_list_backup, *node_, wait, [](const litefs_span& c) {
    return BackupSpan{c.database,
                      detail::position_of(c.first),
                      detail::position_of(c.last),
                      detail::time_of(c.first_ms),
                      detail::time_of(c.last_ms),
                      c.ends_deleted != 0};
  });
}

inline std::vector<Member> Node::members(const Wait& wait) const {
  return detail::listed_by(litefs_list_members, *node_, wait, [](const litefs_member& c) {
    return Member{c.host_name, c.url, c.node_id, c.is_voter != 0, c.is_in_sync != 0};
  });
}

inline void Node::add_member(const std::string& address, bool is_voter, const Wait& wait) const {
  detail::change_members(*node_, LITEFS_MEMBERS_ADD, detail::url_of(address), is_voter, wait);
}

inline void Node::remove_member(const std::string& member, const Wait& wait) const {
  detail::change_members(*node_, LITEFS_MEMBERS_REMOVE, member, true, wait);
}

inline std::vector<KeptCopy> Node::kept_copies(const Wait& wait) const {
  return detail::listed_by(litefs_list_kept, *node_, wait, [](const litefs_kept& c) {
    return KeptCopy{c.id, c.kind, c.name, c.why, detail::time_of(c.kept_ms), c.size_bytes, c.expires != 0};
  });
}

inline void Node::export_kept(const std::string& id, const std::filesystem::path& file, const Wait& wait) const {
  detail::Call call(*node_, wait);
  detail::check(litefs_export_kept(call.handle(), detail::c_text(id), detail::c_text(file.native()), call.control()));
}

inline Position Node::restore_kept(const std::string& id, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const auto start = [&](auto take, void* context) {
    return litefs_restore_kept(call.handle(), detail::c_text(id), nullptr, take, context, call.control());
  };
  return detail::list_of<litefs_transferred, void>(start, detail::transferred_position).at(0);
}

inline void Node::remove_kept(const std::string& id, const Wait& wait) const {
  detail::Call call(*node_, wait);
  const std::vector<const char*> ids{detail::c_text(id), nullptr};
  detail::check(litefs_remove_kept(call.handle(), ids.data(), call.control()));
}

inline std::string Node::address() const {
  return detail::text_of([&](char** text) { return litefs_address(detail::Call(*node_).handle(), text); });
}

inline const std::string& Node::vfs() const { return node_->vfs(); }

inline litefs_node* Node::handle() const { return node_->handle(); }

}  // namespace v1
}  // namespace litefs

#endif  // LITEFS_DETAIL_NODE_HPP
