#include "web/overview.h"

#include <cstring>

#include "json/fields.h"
#include "node/core/node_file.h"
#include "node/node.h"
#include "node/status_reporter.h"
#include "web/answers.h"

namespace litefs {
namespace {

constexpr size_t kOverviewLostMax = 10;

Result<OverviewQuery::Rank> rank_by(std::string_view key) {
  using Db = const DatabaseStatus&;
  if (key == "name") return OverviewQuery::Rank();
  if (key == "txid") return +[](Db db) { return db.position.txid.value; };
  if (key == "size") return +[](Db db) { return db.size_bytes; };
  if (key == "log") return +[](Db db) { return db.log_bytes; };
  if (key == "lag") return +[](Db db) { return static_cast<uint64_t>(db.lag_ms.value_or(INT64_MAX)); };
  if (key != "state") return Error(ErrorCode::kInvalid, "sort: is none of name, state, txid, lag, size and log");
  return +[](Db db) -> uint64_t { return db.state == DatabaseState::kStopped ? 0 : is_troubled(db) ? 1 : 2; };
}

void write_listed(JsonWriter& json, const NodeStatus& status, const OverviewQuery& query) {
  std::vector<const DatabaseStatus*> matched;
  for (const DatabaseStatus& database : status.databases) {
    if (strcasestr(database.name.c_str(), query.filter.c_str())) matched.push_back(&database);
  }
  const size_t last_page = matched.empty() ? 0 : (matched.size() - 1) / query.limit * query.limit;
  const size_t first = query.offset < matched.size() ? query.offset : last_page;
  const size_t end = std::min<size_t>(first + query.limit, matched.size());
  const auto is_before = [&query](const DatabaseStatus* a, const DatabaseStatus* b) {
    if (query.rank && query.rank(*a) == query.rank(*b)) return a->name < b->name;
    if (query.is_descending) std::swap(a, b);
    return query.rank ? query.rank(*a) < query.rank(*b) : a->name < b->name;
  };
  std::partial_sort(matched.begin(), matched.begin() + static_cast<ptrdiff_t>(end), matched.end(), is_before);
  json.key("matched").value(matched.size()).key("offset").value(first).key("databases").begin_array();
  for (size_t i = first; i < end; ++i) fields::write(json, *matched[i]);
  json.end_array();
}

void write_newest_lost(JsonWriter& json, const NodeReport& report) {
  std::multimap<int64_t, const LostState*, std::greater<>> newest;
  for (const auto& [name, states] : report.lost) {
    for (const LostState& state : states) {
      newest.emplace(state.kept_wall_ms, &state);
      if (newest.size() > kOverviewLostMax) newest.erase(std::prev(newest.end()));
    }
  }
  json.begin_array();
  for (const auto& [kept_ms, state] : newest) {
    fields::write(json.begin_object().key("database").value(state->database).key("state"), *state);
    json.end_object();
  }
  json.end_array();
}

void write_peer_summary(JsonWriter& json, const PeerStatus& peer) {
  const auto troubled = std::find_if(peer.databases.begin(), peer.databases.end(),
                                     [](const PeerDatabaseStatus& database) { return !database.detail.empty(); });
  json.begin_object().key("node_id").value(hex16(peer.node_id.value)).key("hostname").value(peer.hostname);
  json.key("url").value(peer.url).key("behind_txids").value(behind_txids(peer));
  json.key("is_read_replica").value(peer.is_read_replica);
  json.key("detail").value(troubled == peer.databases.end() ? "" : troubled->name + ": " + troubled->detail);
  json.end_object();
}

void write_totals(JsonWriter& json, const NodeStatus& status, const Totals& totals) {
  json.begin_object().key("databases").value(status.databases.size()).key("troubled").value(totals.troubled);
  json.key("stopped").value(count_in_state(status, DatabaseState::kStopped)).key("lost").value(totals.lost_states);
  json.key("size_bytes").value(totals.size_bytes).key("log_bytes").value(totals.log_bytes);
  json.key("wal_bytes").value(totals.wal_bytes).end_object();
}

void write_times(JsonWriter& json, TimesTotal times) {
  json.begin_object().key("count").value(times.count).key("sum_us").value(times.sum_us).end_object();
}

void write_history(JsonWriter& json, Node& node) {
  json.begin_array();
  for (const LoadSample& sample : node.reporter().history()) {
    json.begin_object().key("uptime_ms").value((sample.at_ns - node.environment().metrics.began_ns) / 1'000'000);
    json.key("epoch").value(sample.epoch.value);
    write_times(json.key("commit"), sample.commit);
    write_times(json.key("visible"), sample.visible);
    sample.lag_ms ? json.key("lag_ms").value(*sample.lag_ms) : json.key("lag_ms").null();
    if (sample.behind_txids) json.key("behind_txids").value(*sample.behind_txids);
    json.end_object();
  }
  json.end_array();
}

}  // namespace

Result<OverviewQuery> overview_query(HttpExchange& exchange) {
  OverviewQuery query;
  query.filter = exchange.request().query("filter").value_or("");
  const std::string sort = exchange.request().query("sort").value_or("state");
  query.is_descending = sort.starts_with('-');
  query.rank = TRY(rank_by(sort.substr(query.is_descending ? 1 : 0)));
  query.wants_history = exchange.request().query("history").has_value();
  query.offset = TRY(parameter(exchange, "offset", parse_count)).value_or(0);
  query.limit = TRY(parameter(exchange, "limit", parse_count)).value_or(query.limit);
  if (query.limit >= 1 && query.limit <= OverviewQuery::kLimitMax) return query;
  return Error(ErrorCode::kInvalid, "limit: is not from 1 to " + std::to_string(OverviewQuery::kLimitMax));
}

std::string overview_json(Node& node, const NodeReport& report, const WalSizes& wals, const OverviewQuery& query) {
  const NodeStatus& status = report.status;
  const NodeMetrics& metrics = node.environment().metrics;
  JsonWriter json(JsonWriter::Layout::kOneLine);
  describe_node(status, fields::key_writer(json.begin_object()));
  fields::write(json.key("lease"), status.lease);
  json.key("peers").begin_array();
  for (const PeerStatus& peer : status.peers) write_peer_summary(json, peer);
  json.end_array().key("known_replicas").begin_array();
  for (const std::string& url : node.node_file().replicas()) json.value(url);
  json.end_array();
  if (query.wants_history) write_history(json.key("history"), node);
  json.key("uptime_ms").value(uptime_ms(metrics));
  write_times(json.key("commit"), TimesTotal::of(metrics.commit));
  write_times(json.key("visible"), TimesTotal::of(metrics.commit_to_visible));
  write_totals(json.key("totals"), status, totals_of(report, wals));
  write_newest_lost(json.key("lost"), report);
  write_listed(json, status, query);
  return json.end_object().take();
}

}  // namespace litefs
