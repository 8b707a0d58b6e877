#include "web/database_api.h"

#include "db/apply/replica_files.h"
#include "db/state/history.h"
#include "db/store.h"
#include "json/fields.h"
#include "node/core/front_end.h"
#include "node/core/node_file.h"
#include "node/node.h"
#include "web/answers.h"

namespace litefs {
namespace {

void write_reported_database(JsonWriter& json, const DatabaseStatus& database, const NodeReport& report) {
  const auto lost = report.lost.find(database.name);
  fields::write(json, DatabaseReport{database, lost == report.lost.end() ? std::vector<LostState>() : lost->second});
}

// The answer to a wait for `wanted`, which is not behind `now`. May read the change log.
Result<std::string> reached_json(Database& database, const Position& now, const Position& wanted) {
  if (database.history().went_elsewhere(now, wanted)) {
    return Error(ErrorCode::kDiverged, "'" + database.name() + "' is at " + position_text(now) +
                                           ", by a history that has not " + position_text(wanted));
  }
  JsonWriter json;
  json.begin_object().key("name").value(database.name()).key("txid").value(hex16(now.txid.value));
  return json.key("position").value(position_text(now)).end_object().take();
}

auto json_reply(const HttpExchangePtr& exchange) {
  return [exchange](const Result<std::string>& json) {
    json.ok() ? exchange->respond(200, kJsonType, json.value()) : respond_error(*exchange, json.error());
  };
}

}  // namespace

DatabaseApi::DatabaseApi(Node& node, WebThreads& threads, Reporter& reporter)
    : node_(node), threads_(threads), reporter_(reporter), waits_(node.watchers(), threads.loop()) {}

Status DatabaseApi::list(const HttpExchangePtr& exchange) {
  const std::string pattern = TRY(parameter(*exchange, "match", parse_pattern)).value_or("*");
  const uint64_t offset = TRY(parameter(*exchange, "offset", parse_count)).value_or(0);
  const uint64_t limit = TRY(parameter(*exchange, "limit", parse_count)).value_or(UINT64_MAX);
  return reporter_.answer(exchange, kJsonType, [=](const NodeReport& report) {
    JsonWriter json;
    json.begin_object().key("databases").begin_array();
    uint64_t total = 0;
    for (const DatabaseStatus& database : report.status.databases) {
      if (!matches_glob(pattern, database.name)) continue;
      if (total >= offset && total - offset < limit) write_reported_database(json, database, report);
      ++total;
    }
    return json.end_array().key("total").value(total).end_object().take();
  });
}

Status DatabaseApi::serve_one(const HttpExchangePtr& exchange) {
  constexpr std::string_view kWait = "/wait";
  if (ticket_.use_count() > kWaitsMax) return too_many("requests for databases");
  const std::string_view rest = exchange->request().raw_path().substr(kPrefix.size());
  if (rest.ends_with(kWait)) return wait(exchange, percent_decode(rest.substr(0, rest.size() - kWait.size())));
  return ask(json_reply(exchange), percent_decode(rest), &Shown::whole);
}

Status DatabaseApi::serve_position(const HttpExchangePtr& exchange) {
  if (ticket_.use_count() > kWaitsMax) return too_many("requests for databases");
  const std::string name = exchange->request().query("name").value_or("");
  if (name.empty()) return Error(ErrorCode::kInvalid, "name required");
  if (!node_.takes_writes()) return Error(ErrorCode::kUnavailable, "this node is not the primary");
  return ask(json_reply(exchange), name, &Shown::position);
}

Status DatabaseApi::ask(Reply reply, const std::string& name, std::string Shown::*answer) {
  const auto [askers, is_first] = shown_.try_emplace(name);
  askers->second.push_back({std::move(reply), answer, ticket_});
  if (is_first) show(askers->first);
  return {};
}

void DatabaseApi::show(const std::string& name) {
  threads_.work([this, name] { return look_at(name); },
                [this, name, askers = std::exchange(shown_[name], {})](const Result<Shown>& shown) {
                  for (const Asker& asker : askers)
                    shown.ok() ? asker.reply(shown.value().*asker.answer) : asker.reply(shown.error());
                  if (!shown_[name].empty()) return show(name);
                  shown_.erase(name);
                });
}

// On a worker.
Result<DatabaseApi::Shown> DatabaseApi::look_at(const std::string& name) {
  if (node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  if (FrontEnd* front_end = node_.front_end()) front_end->catch_up();
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!database) return database_not_found();
  if (database->state() == DatabaseState::kReady) TRY(database->update_position());
  const NodeReport report = reporter_.of_database(database);
  if (report.status.databases.empty()) return database_not_found();
  JsonWriter whole;
  write_reported_database(whole, report.status.databases[0], report);
  JsonWriter position;
  position.begin_object().key("cluster_id").value(hex16(node_.node_file().cluster()));
  position.key("position").value(position_text(report.status.databases[0].position)).end_object();
  return Shown{whole.take(), position.take()};
}

// It lives in its exchange's callback, and so as long as the client waits.
struct DatabaseApi::Waiter {
  DatabaseWaits::Wait changes;
  std::unique_ptr<Timer> timer;
};

Status DatabaseApi::wait(const HttpExchangePtr& exchange, const std::string& name) {
  TRY(check_database_name(name));
  const std::optional<Position> wanted = TRY(parameter(*exchange, "txid", parse_txid_or_position));
  if (!wanted) return Error(ErrorCode::kInvalid, "txid required");
  const int64_t timeout_ms = TRY(parameter(*exchange, "timeout", parse_duration_ms)).value_or(kWaitMs);
  if (timeout_ms > kWaitMaxMs) return Error(ErrorCode::kInvalid, "timeout: is over an hour");
  const auto look = [=, this] {
    if (answer_if_there(exchange, name, *wanted)) exchange->on_gone(nullptr);
  };
  const auto waiter = std::make_shared<Waiter>();
  waiter->changes = waits_.wait(name, look);
  waiter->timer = threads_.loop().timer([=] {
    exchange->respond_line(504, "'" + name + "' cannot be read at " + hex16(wanted->txid.value) + " here yet");
  });
  waiter->timer->start(timeout_ms);
  exchange->on_gone([waiter, ticket = ticket_] {});
  look();
  return {};
}

bool DatabaseApi::answer_if_there(const HttpExchangePtr& exchange, const std::string& name, const Position& wanted) {
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!database || node_.role() == NodeRole::kStarting) return false;
  const DatabaseInfo info = database->info();
  if (info.state == DatabaseState::kStopped) {
    exchange->respond_line(503, "'" + name + "' is stopped: " + info.detail);
    return true;
  }
  if (info.position.txid < wanted.txid || (info.size_pages != 0 && !database->replica().shown())) return false;
  threads_.work([=, now = info.position] { return reached_json(*database, now, wanted); },
                [exchange, ticket = ticket_](const Result<std::string>& json) { json_reply(exchange)(json); });
  return true;
}

}  // namespace litefs
