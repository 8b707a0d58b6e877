// The functions of litefs/watch.h.
#include <algorithm>
#include <array>
#include <cmath>

#include "base/text.h"
#include "base/time_parse.h"
#include "config/values.h"
#include "embed/c_api.h"
#include "litefs/watch.h"
#include "node/status/situation.h"
#include "node/status/status_view.h"
#include "operations/changes/feed_follower.h"
#include "operations/embedded/c_call.h"
#include "tls/crypto.h"
#include "web/answers.h"

namespace litefs {
namespace {

// A position that does not arrive may be one that a failover has lost, so the primary is asked again.
constexpr std::chrono::milliseconds kCatchUpRound{1000};
constexpr std::chrono::milliseconds kCatchUpRetry{20};
constexpr std::chrono::milliseconds kPrimarySilenceMax{5000};

// ---- catching up ----

// A node keeps the role for a moment after its lease has run out.
bool leads(const Json& status) { return status["lease"]["takes_writes"].is_true(); }

// A node that leads after the call has begun has every commit that was confirmed before.
Result<Position> position_on_primary(LibraryContext& operation, const std::string& name) {
  const Json own = TRY(operation.node.summary());
  if (leads(own)) return operation.access().position(name, true);
  const std::string url = own["primary"]["url"].text();
  if (url.empty()) return Error(ErrorCode::kUnavailable, "this node knows no primary");
  LoginSources sources = operation.login();
  sources.trusts_as_replica = true;
  const NodeLogin login = TRY(NodeLogin::find(sources));
  BlockingHttp http({kPrimarySilenceMax, [&] { return operation.check_interrupted(); }});
  TRY(http.connect(TRY(parse_http_url(url)), login));
  const auto get = [&](const std::string& target) -> Result<Json> {
    TRY(http.begin("GET", target));
    TRY(http.answer());
    const std::string text = TRY(http.read_all());
    if (text.starts_with(kStatusStarting)) return Error(ErrorCode::kUnavailable, url + " is starting");
    return parse_answer(text);
  };
  const std::string view = percent_encode(status_request(NodeClient::no_databases()));
  // A read replica may ask only for /position, which only a node that leads answers.
  const Json other = TRY(get(login.is_restricted ? "/position?name=" + percent_encode(name) : "/status?view=" + view));
  if (!login.is_restricted && !leads(other)) return Error(ErrorCode::kUnavailable, url + " is not the primary");
  // Positions of two clusters do not compare. A new node has no cluster yet.
  if (other["cluster_id"].text() != own["cluster_id"].text())
    return Error(ErrorCode::kUnavailable, "this node is not in the cluster of " + url + "; its status says why");
  const Json database = login.is_restricted ? other : TRY(get("/databases/" + percent_encode(name)));
  return parse_txid_or_position(database["position"].text());
}

Result<Position> catch_up(LibraryContext& operation, const std::string& name) {
  const auto attempt = [&]() -> Result<Position> {
    const Position wanted = TRY(position_on_primary(operation, name));
    TRY(operation.access().wait_position(name, wanted, std::min(kCatchUpRound, operation.settings().wait)));
    return wanted;
  };
  for (const auto until = std::chrono::steady_clock::now() + operation.settings().wait;;) {
    Result<Position> reached = attempt();
    if (reached.ok()) return reached;
    if (!NodeClient::may_pass(reached.error()) && reached.error().code() != ErrorCode::kDiverged) return reached;
    if (std::chrono::steady_clock::now() >= until) return Error(ErrorCode::kTimedOut, reached.error().message());
    TRY(operation.wait(kCatchUpRetry));
  }
}

// ---- following rows ----

// The cells of one row in a line of the feed.
class FeedRow {
 public:
  explicit FeedRow(const Json& row) : is_there_(row.is_object()), members_(row.members()), bytes_(members_.size()) {
    for (size_t i = 0; i < members_.size(); ++i) {
      names_.push_back(members_[i].first.c_str());
      cells_.push_back(cell_of(members_[i].second, bytes_[i]));
    }
  }

  const litefs_cell* cells() const { return is_there_ ? cells_.data() : nullptr; }
  const std::vector<const char*>& names() const { return names_; }

 private:
  // `bytes` gets the text or blob.
  static litefs_cell cell_of(const Json& value, std::string& bytes) {
    if (value.is_null()) return {kNullCell, 0, 0, "", 0};
    if (const std::optional<int64_t> integer = value.integer()) return {kIntegerCell, *integer, 0, "", 0};
    if (const std::optional<double> real = value.real()) return {kRealCell, 0, *real, "", 0};
    if (!value["real"].is_null())
      return {kRealCell, 0, value["real"].text() == "Infinity" ? HUGE_VAL : -HUGE_VAL, "", 0};
    if (!value["omitted"].is_null()) return {LITEFS_CELL_OMITTED, 0, 0, "", value["omitted"].number()};
    const bool is_blob = !value["blob"].is_null();
    bytes = value.text();
    if (value.is_object()) {
      const Bytes decoded = parse_hex(value[is_blob ? "blob" : "text"].text()).value_or(Bytes());
      bytes.assign(decoded.begin(), decoded.end());
    }
    return {is_blob ? kBlobCell : kTextCell, 0, 0, bytes.c_str(), bytes.size()};
  }

  const bool is_there_;
  const std::vector<std::pair<std::string, Json>> members_;
  std::vector<std::string> bytes_;
  std::vector<const char*> names_;
  std::vector<litefs_cell> cells_;
};

// 0: a later release has added it.
int event_kind_of(const std::string& op) {
  // Not a map, as a subscription may run while the process destroys its static objects.
  static constexpr std::array<std::pair<std::string_view, int>, 8> kKinds = {{
      {"insert", LITEFS_EVENT_INSERT},
      {"update", LITEFS_EVENT_UPDATE},
      {"delete", LITEFS_EVENT_DELETE},
      {"reset", LITEFS_EVENT_RESET},
      {"columns", LITEFS_EVENT_COLUMNS},
      {"drop", LITEFS_EVENT_DROP},
      {"commit", LITEFS_EVENT_COMMIT},
      {"snapshot", LITEFS_EVENT_SNAPSHOT},
  }};
  const auto* const found = std::ranges::find_if(kKinds, [&](const auto& kind) { return kind.first == op; });
  return found == kKinds.end() ? 0 : found->second;
}

class RowFollower {
 public:
  RowFollower(litefs_event_function each, void* context) : each_(each), context_(context) {}

  Status run(LibraryContext& operation, following::FeedRequest request) {
    // Without a place to begin at, the first line names the present commit.
    if (!request.since.empty() || request.allows_snapshot) request.accepted = [this] { return tell_ready(); };
    const following::Patience patience{[&](const std::string& what) { operation.warn(what); },
                                       [&] { return operation.check_interrupted(); }, operation.settings().wait};
    following::Delivery delivery([this](const following::Batch& batch) { return tell_lines(batch.lines); }, {},
                                 nullptr);
    return end_.result(following::follow_feed(operation.node, request, delivery, patience));
  }

 private:
  static litefs_event event_of(int kind) {
    auto event = sized_result<litefs_event>();
    event.kind = kind;
    event.table = event.sql = "";
    return event;
  }

  Status tell_ready() {
    const litefs_event ready = event_of(LITEFS_EVENT_READY);
    return std::exchange(is_ready_, true) ? Status() : end_.after(each_(context_, &ready));
  }

  Status tell_lines(std::string_view lines) {
    TRY(tell_ready());
    for (size_t end = 0; (end = lines.find('\n')) != std::string_view::npos; lines.remove_prefix(end + 1))
      TRY(tell(Json::parse_exactly(lines.substr(0, end))));
    return {};
  }

  Status tell(const Json& line) {
    if (!line.is_object()) return Error(ErrorCode::kCorrupt, "a line of the feed is no JSON");
    litefs_event event = event_of(event_kind_of(line["op"].text()));
    if (event.kind == 0) return {};
    const std::string table = line["table"].text();
    const std::string sql = line["sql"].text();
    const FeedRow before(line["before"]);
    const FeedRow after(line[event.kind == LITEFS_EVENT_COLUMNS ? "defaults" : "after"]);
    const std::vector<const char*>& names = after.cells() != nullptr ? after.names() : before.names();
    event.table = table.c_str();
    event.sql = sql.c_str();
    event.rowid = line["rowid"].integer().value_or(0);
    event.column_count = static_cast<unsigned>(names.size());
    event.columns = names.data();
    event.before = before.cells();
    event.after = after.cells();
    if (event.kind == LITEFS_EVENT_COMMIT) {
      const Result<ParsedTime> time = parse_time(line["time"].text(), 0);
      event.position = c_position(line["position"].text());
      event.time_ms = time.ok() ? time.value().wall_ms : 0;
      event.is_gap = line["gap"].is_true() ? 1 : 0;
      event.is_failover = line["failover"].is_true() ? 1 : 0;
    }
    return end_.after(each_(context_, &event));
  }

  const litefs_event_function each_;
  void* const context_;
  ListEnd end_;
  bool is_ready_ = false;
};

Result<following::FeedRequest> feed_request_of(const litefs_follow_request* given) {
  TRY(check_sized(given, "request"));
  following::FeedRequest request;
  request.database = TRY(required_database(given->database));
  request.tables = strings_of(given->tables);
  if (std::ranges::any_of(request.tables, [](const std::string& one) { return one.empty() || one.contains(','); }))
    return Error(ErrorCode::kInvalid, "a table's name is empty or has a comma, for which a pattern has '?'");
  if (given->since.txid != 0) request.since = hex16(given->since.txid) + "/" + hex16(given->since.checksum);
  request.allows_snapshot = given->allows_snapshot != 0;
  request.ends_at_present = given->ends_at_present != 0;
  request.waits_for_node = true;
  return request;
}

// ---- incidents ----

Status tell_incidents(NodeClient& node, litefs_incident_function each, void* context) {
  const Situation situation = read_situation(TRY(node.summary()));
  for (const TimelineEvent& event : situation.timeline) {
    if (event.severity == Severity::kRoutine) continue;
    const litefs_incident out{sizeof out,         event.id,
                              event.kind.c_str(), event.hostname.c_str(),
                              event.what.c_str(), event.remedy.c_str(),
                              event.at_ms,        event.severity == Severity::kOutage ? 1 : 0,
                              event.lasts ? 1 : 0};
    if (each(context, &out) != 0) break;
  }
  return {};
}

}  // namespace

}  // namespace litefs

// Within the namespace, g++ would take them for other functions than the header's, and not export them.
using namespace litefs;  // NOLINT(*-using-namespace)

extern "C" {

int litefs_catch_up(litefs_node* node, const char* database, litefs_position* position, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const Position reached = TRY(catch_up(operation, TRY(required_database(database))));
    if (position != nullptr) *position = {0, reached.txid.value, reached.checksum.value};
    return {};
  });
}

int litefs_follow(litefs_node* node, const litefs_follow_request* request, litefs_event_function each, void* context,
                  const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    return RowFollower(each, context).run(operation, TRY(feed_request_of(request)));
  });
}

int litefs_list_incidents(litefs_node* node, litefs_incident_function each, void* context,
                          const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    return tell_incidents(operation.node, each, context);
  });
}

}  // extern "C"
