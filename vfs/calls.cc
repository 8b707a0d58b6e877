#include "vfs/calls.h"

#include <algorithm>
#include <array>
#include <climits>
#include <deque>
#include <optional>
#include <vector>

#include "base/text.h"
#include "base/time_parse.h"
#include "embed/cancellation.h"
#include "env/clock.h"
#include "json/json.h"
#include "vfs/call_channel.h"
#include "vfs/call_records.h"
#include "vfs/registration.h"
#include "web/answers.h"

namespace litefs::calls {
namespace {

constexpr unsigned kWaitDefaultMs = 30'000;

Error wrong(const char* member, const std::string& why) { return Error(ErrorCode::kInvalid, member + (" " + why)); }

bool is_position(const std::string& text) { return text.size() == 33 && text[16] == '/'; }

std::optional<litefs_position> whole_position(const std::string& text) {
  const Result<Position> parsed = parse_txid_or_position(text);
  if (!is_position(text) || !parsed.ok()) return std::nullopt;
  return litefs_position{0, parsed.value().txid.value, parsed.value().checksum.value};
}

// The members of a request, as the C interface takes them. Texts live as long as this object.
class Arguments {
 public:
  explicit Arguments(Json request) : request_(std::move(request)) {}

  Json operator[](const char* member) const { return request_[member]; }
  int flag(const char* member) const { return request_[member].is_true() ? 1 : 0; }

  // Null if it is absent.
  Result<const char*> text(const char* member) {
    return request_[member].is_null() ? Result<const char*>(nullptr) : keep(member, request_[member]);
  }
  Result<const char*> required(const char* member) { return keep(member, request_[member]); }

  // An empty list is an error, lest it stand for all tables.
  Result<const char* const*> tables() {
    if (request_["tables"].is_null()) return static_cast<const char* const*>(nullptr);
    for (const Json& table : request_["tables"].items()) tables_.push_back(TRY(keep("a table's name", table)));
    if (tables_.empty()) return wrong("tables", "is empty, or no list of names");
    tables_.push_back(nullptr);
    return static_cast<const char* const*>(tables_.data());
  }

  // All 0 if it is absent.
  Result<litefs_position> position(const char* member) const {
    const Json value = request_[member];
    if (value.is_null()) return litefs_position{};
    if (value.integer() > 0) return litefs_position{0, value.number(), 0};
    const std::optional<litefs_position> parsed = whole_position(value.text());
    if (!parsed || parsed->txid == 0) return wrong(member, "is neither a TXID above 0 nor the position of one");
    return *parsed;
  }

  // A position, a TXID, or text as the parameter `at` of a URI has it. All 0 if it is absent.
  Result<litefs_moment> moment(const char* member) const {
    constexpr std::string_view kTxidMark = "txid:";
    const std::string text = request_[member].text();
    litefs_moment moment{};
    if (text.empty() || is_position(text)) {
      const litefs_position given = TRY(position(member));
      return litefs_moment{given.txid, given.checksum, 0};
    }
    if (text.starts_with(kTxidMark)) {
      const Position given = TRY(parse_txid_or_position(text.substr(kTxidMark.size())));
      moment = {given.txid.value, given.checksum.value, 0};
    } else {
      moment.time_ms = TRY(parse_time(text, system_clock()->wall_ms())).wall_ms;
    }
    if (moment.txid == 0 && moment.time_ms == 0) return wrong(member, "is zero");
    return moment;
  }

 private:
  Result<const char*> keep(const char* member, const Json& value) {
    const std::string& text = texts_.emplace_back(value.text());
    if (text.empty() || text.contains('\0')) return wrong(member, "is no text, is empty, or has a zero byte");
    return text.c_str();
  }

  const Json request_;
  std::deque<std::string> texts_;
  std::vector<const char*> tables_;
};

// One operation. It is the context of the C interface's callbacks.
struct Call {
  Call(litefs_node* handle, Json request, CallChannel& answers) : node(handle), in(std::move(request)), out(answers) {
    if (in["timeout_ms"].is_null()) return;
    timeout_ms = static_cast<unsigned>(std::min<uint64_t>(in["timeout_ms"].number(), UINT_MAX));
    // To the C interface, 0 means no limit.
    control.timeout_ms = control.wait_ms = std::max(1U, timeout_ms);
  }

  // For the functions that take no timeout.
  void set_deadline() { deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms); }
  bool is_late() const { return deadline && std::chrono::steady_clock::now() >= *deadline; }

  // A callback's result. `send` answers whether the package still reads.
  template <class Send>
  int answer(const Send& send) noexcept {
    try {
      return send() ? 0 : 1;
    } catch (const std::exception&) {
      lacks_memory = true;
      return 1;
    }
  }

  litefs_node* const node;
  Arguments in;
  CallChannel& out;
  unsigned timeout_ms = kWaitDefaultMs;
  litefs_control control = LITEFS_CONTROL_INIT;
  std::optional<std::chrono::steady_clock::time_point> deadline;
  bool lacks_memory = false;
  // Of a subscription's open transaction:
  bool is_snapshot = false;
  bool has_changes = false;
  // Of an undo:
  bool has_conflicts = false;
};

// A result of the C interface, or the error in an argument.
using Outcome = Result<int>;

template <class Item>
int each(void* context, const Item* item) {
  Call& call = *static_cast<Call*>(context);
  return call.answer([&] { return call.out.add(record_of(*item)); });
}

template <class Item>
void take(void* context, const Item* item) {
  each(context, item);
}

// Sends the text that a C function has handed out. `text` is a reference, as that call may be an argument of this one.
int with_text(Call& call, int result, char*& text) {
  const std::unique_ptr<char, void (*)(void*)> freed(text, litefs_free);
  if (result == LITEFS_OK) call.out.add(record_of(text));
  return result;
}

// ---- the node and its cluster ----

Outcome status(Call& c) { return litefs_get_status(c.node, take, &c, &c.control); }
Outcome databases(Call& c) { return litefs_list_databases(c.node, each, &c); }
Outcome metrics(Call& c) { return litefs_list_metrics(c.node, each, &c, &c.control); }
Outcome members(Call& c) { return litefs_list_members(c.node, each, &c, &c.control); }
Outcome sync(Call& c) { return litefs_sync(c.node, nullptr, &c.control); }
Outcome verify(Call& c) { return litefs_verify(c.node, TRY(c.in.text("name")), each, &c, &c.control); }
Outcome wait_until_ready(Call& c) { return litefs_wait_ready(c.node, c.timeout_ms); }

Outcome problems(Call& c) {
  const auto lasting = [](void* call, const litefs_incident* one) { return one->lasts != 0 ? each(call, one) : 0; };
  return litefs_list_incidents(c.node, lasting, &c, &c.control);
}

Outcome metrics_text(Call& c) {
  char* text = nullptr;
  return with_text(c, litefs_metrics(c.node, &text, &c.control), text);
}

Outcome address(Call& c) {
  char* text = nullptr;
  return with_text(c, litefs_address(c.node, &text), text);
}

Outcome add_member(Call& c) {
  std::string url = TRY(c.in.required("address"));
  if (!url.contains("://")) url.insert(0, "http://");
  const litefs_members_request request{sizeof request, LITEFS_MEMBERS_ADD, url.c_str(), 0, 1 - c.in.flag("voter")};
  return litefs_change_members(c.node, &request, &c.control);
}

Outcome remove_member(Call& c) {
  const char* const member = TRY(c.in.required("member"));
  const litefs_members_request request{sizeof request, LITEFS_MEMBERS_REMOVE, member, 0, 0};
  return litefs_change_members(c.node, &request, &c.control);
}

Outcome promote(Call& c) {
  c.set_deadline();
  return litefs_promote(c.node);
}

Outcome hand_off(Call& c) {
  c.set_deadline();
  return litefs_handoff(c.node, TRY(c.in.text("successor")));
}

// ---- following a database ----

// The position is text. As for litefs_wait(), a TXID has decimal digits, and may be 0.
Outcome wait(Call& c) {
  const std::string text = c.in["position"].text();
  std::optional<litefs_position> position = whole_position(text);
  if (!position && !read_number(text, 10, position.emplace().txid))
    return wrong("position", "is neither a TXID nor a position");
  return litefs_wait_position(c.node, TRY(c.in.required("name")), &*position, c.timeout_ms);
}

Outcome catch_up(Call& c) {
  litefs_position reached{};
  const int result = litefs_catch_up(c.node, TRY(c.in.required("name")), &reached, &c.control);
  if (result == LITEFS_OK) c.out.add(record_of(reached));
  return result;
}

bool send_event(Call& c, const litefs_event& event) {
  if (event.kind == LITEFS_EVENT_READY) {
    c.deadline.reset();
    return c.out.add(record_of("ready")) && c.out.flush();
  }
  if (event.kind >= LITEFS_EVENT_INSERT && event.kind <= LITEFS_EVENT_DROP) {
    c.has_changes = true;
    return c.out.add(change_record(event));
  }
  if (event.kind == LITEFS_EVENT_SNAPSHOT) c.is_snapshot = true;
  if (event.kind != LITEFS_EVENT_COMMIT) return true;
  const bool is_snapshot = std::exchange(c.is_snapshot, false);
  const bool is_news = std::exchange(c.has_changes, false) || is_snapshot || event.is_failover != 0;
  if (!is_news && c.in.flag("all_commits") == 0) return true;
  return c.out.add(transaction_record(event, is_snapshot)) && c.out.flush();
}

// The first line tells that no later commit can be missed. The timeout is only for that.
Outcome subscribe(Call& c) {
  litefs_follow_request request = LITEFS_FOLLOW_REQUEST_INIT;
  request.database = TRY(c.in.required("name"));
  request.tables = TRY(c.in.tables());
  request.since = TRY(c.in.position("since"));
  if (request.since.txid != 0 && request.since.checksum == 0) return wrong("since", "needs a whole position");
  request.allows_snapshot = c.in.flag("snapshot");
  c.set_deadline();
  c.control.timeout_ms = 0;
  c.control.wait_ms = UINT_MAX;
  const auto send = [](void* context, const litefs_event* event) {
    Call& call = *static_cast<Call*>(context);
    return call.answer([&] { return send_event(call, *event); });
  };
  return litefs_follow(c.node, &request, send, &c, &c.control);
}

// ---- the past ----

Outcome backup_sync(Call& c) { return litefs_backup_sync(c.node, TRY(c.in.required("name")), c.timeout_ms); }
Outcome backup_spans(Call& c) { return litefs_list_backup(c.node, each, &c, &c.control); }

Outcome verify_backup(Call& c) {
  return litefs_verify_backup(c.node, TRY(c.in.text("name")), c.in.flag("read_all"), each, &c, &c.control);
}

Result<litefs_range> range_of(Arguments& in) {
  litefs_range range = LITEFS_RANGE_INIT;
  range.database = TRY(in.required("name"));
  range.since = TRY(in.moment("since"));
  range.until = TRY(in.moment("until"));
  range.tables = TRY(in.tables());
  return range;
}

Outcome history(Call& c) {
  const litefs_range range = TRY(range_of(c.in));
  return litefs_history(c.node, &range, each, &c, &c.control);
}

Outcome diff(Call& c) {
  const litefs_range range = TRY(range_of(c.in));
  return litefs_diff(c.node, &range, each, &c, &c.control);
}

// To a trial, conflicts are a result and no error.
Outcome undo(Call& c) {
  const litefs_position last = TRY(c.in.position("last"));
  const litefs_position first = TRY(c.in.position("first"));
  if (last.txid == 0) return wrong("last", "is missing");
  litefs_undo_request request = LITEFS_UNDO_REQUEST_INIT;
  request.database = TRY(c.in.required("name"));
  request.first_txid = first.txid == 0 ? last.txid : first.txid;
  request.last_txid = last.txid;
  request.last_checksum = last.checksum;
  request.tables = TRY(c.in.tables());
  request.is_trial = c.in.flag("trial");
  request.skips_conflicts = c.in.flag("skip_conflicts");
  const auto note = [](void* call, const litefs_undone* undone) {
    static_cast<Call*>(call)->has_conflicts = undone->conflict_count != 0;
    take(call, undone);
  };
  const int result = litefs_undo(c.node, &request, note, &c, &c.control);
  return result == LITEFS_DIVERGED && request.is_trial != 0 && c.has_conflicts ? LITEFS_OK : result;
}

Result<litefs_restore_request> restore_request_of(Arguments& in) {
  litefs_restore_request request = LITEFS_RESTORE_REQUEST_INIT;
  request.database = TRY(in.required("name"));
  request.at = TRY(in.moment("at"));
  return request;
}

Outcome restore(Call& c) {
  if (c.in["at"].is_null()) return wrong("at", "is missing");
  const litefs_restore_request request = TRY(restore_request_of(c.in));
  return litefs_restore(c.node, &request, each, &c, &c.control);
}

Outcome restore_to(Call& c) {
  const litefs_restore_request request = TRY(restore_request_of(c.in));
  return litefs_restore_to(c.node, &request, TRY(c.in.required("file")), each, &c, &c.control);
}

// ---- databases in and out ----

Outcome import_from(Call& c) {
  litefs_import_request request = LITEFS_IMPORT_REQUEST_INIT;
  request.database = TRY(c.in.required("name"));
  request.file = TRY(c.in.required("file"));
  request.keeps_present = 1;
  return litefs_import(c.node, &request, take, &c, &c.control);
}

Outcome export_to(Call& c) {
  litefs_export_request request = LITEFS_EXPORT_REQUEST_INIT;
  request.database = TRY(c.in.required("name"));
  request.file = TRY(c.in.required("file"));
  return litefs_export(c.node, &request, take, &c, &c.control);
}

// There is a result only if there was a database.
Outcome remove(Call& c) {
  const int result = litefs_delete_confirmed(c.node, TRY(c.in.required("name")), c.in.flag("force"), &c.control);
  if (result == LITEFS_OK) c.out.add(record_of("deleted"));
  return result == LITEFS_NOT_FOUND ? LITEFS_OK : result;
}

Outcome undelete(Call& c) {
  litefs_undelete_request request = LITEFS_UNDELETE_REQUEST_INIT;
  request.database = TRY(c.in.required("name"));
  return litefs_undelete(c.node, &request, take, &c, &c.control);
}

Outcome kept_copies(Call& c) { return litefs_list_kept(c.node, each, &c, &c.control); }

Outcome export_kept(Call& c) {
  const char* const id = TRY(c.in.required("id"));
  return litefs_export_kept(c.node, id, TRY(c.in.required("file")), &c.control);
}

Outcome restore_kept(Call& c) {
  return litefs_restore_kept(c.node, TRY(c.in.required("id")), nullptr, take, &c, &c.control);
}

Outcome remove_kept(Call& c) {
  const char* const id = TRY(c.in.required("id"));
  const std::array<const char*, 2> ids{id, nullptr};
  return litefs_remove_kept(c.node, ids.data(), &c.control);
}

struct Operation {
  std::string_view name;
  Outcome (*run)(Call&);
};

constexpr auto kOperations = std::to_array<Operation>({
    {"add_member", add_member},
    {"address", address},
    {"backup_spans", backup_spans},
    {"backup_sync", backup_sync},
    {"catch_up", catch_up},
    {"databases", databases},
    {"delete", remove},
    {"diff", diff},
    {"export_kept", export_kept},
    {"export_to", export_to},
    {"hand_off", hand_off},
    {"history", history},
    {"import_from", import_from},
    {"kept_copies", kept_copies},
    {"members", members},
    {"metrics", metrics},
    {"metrics_text", metrics_text},
    {"problems", problems},
    {"promote", promote},
    {"remove_kept", remove_kept},
    {"remove_member", remove_member},
    {"restore", restore},
    {"restore_kept", restore_kept},
    {"restore_to", restore_to},
    {"status", status},
    {"subscribe", subscribe},
    {"sync", sync},
    {"undelete", undelete},
    {"undo", undo},
    {"verify", verify},
    {"verify_backup", verify_backup},
    {"wait", wait},
    {"wait_until_ready", wait_until_ready},
});

// Returns the last line.
std::string run(litefs_node& node, const std::string& request, CallChannel& channel) {
  Call call(&node, Json::parse_written(request).value_or(Json()), channel);
  const std::string name = call.in["op"].text();
  const auto* const operation = std::ranges::find(kOperations, name, &Operation::name);
  if (operation == kOperations.end()) return end_record(LITEFS_INVALID, "the request names no operation");
  const CancelScope until_cancelled([&] { return channel.is_cancelled() || call.is_late(); });
  const Outcome outcome = operation->run(call);
  if (!outcome.ok()) return end_record(c_result_of(outcome.error().code()), outcome.error().message());
  const int result = call.lacks_memory ? LITEFS_NO_MEMORY : outcome.value();
  if (result == LITEFS_CANCELLED && call.is_late()) {
    return end_record(LITEFS_TIMED_OUT, operation->run == subscribe
                                            ? "the feed has not begun: this node lacks the database, or `since`"
                                            : "the role has not changed in time, but may still");
  }
  return end_record(result, litefs_last_message(result));
}

}  // namespace
}  // namespace litefs::calls

namespace litefs {

Status check_control_connection(sqlite3* db) {
  sqlite3_stmt* statement = nullptr;
  const int code = sqlite3_prepare_v2(db, "SELECT litefs_control()", -1, &statement, nullptr);
  sqlite3_finalize(statement);
  if (code == SQLITE_OK) return {};
  return Error(ErrorCode::kInvalid, "only the packages for Python and Node.js may call this, on their own connection");
}

Result<int> start_call(sqlite3* db, std::string_view request) {
  TRY(check_control_connection(db));
  std::shared_ptr<Binding> binding = TRY(node_of(db));
  return start_on_channel([binding = std::move(binding), request = std::string(request)](CallChannel& channel) {
    channel.add(calls::run(binding->handle(), request, channel));
  });
}

}  // namespace litefs
