#include "tools/cli/commands/cli_databases.h"

#include <thread>

#include "base/text_table.h"
#include "base/unit_text.h"
#include "db/state/paths.h"
#include "json/json.h"

namespace litefs {
namespace {

// A node that does not run, or is not ready, tells nobody when it is.
constexpr std::chrono::milliseconds kWaitRetry{100};
// Of one request. The node allows an hour.
constexpr std::chrono::milliseconds kLongPollMax{600'000};
// How much later than it was told to the node may answer.
constexpr std::chrono::milliseconds kLongPollGrace{5000};

Result<std::string> database_target(const std::string& name) {
  TRY(check_database_name(name));
  return "/databases/" + percent_encode(name);
}

std::string databases_table(const std::vector<Json>& databases) {
  Table table({"DATABASE", "SIZE", "POSITION", "STATE", "LAG", "LOG", "LOST"});
  for (const Json& db : databases) {
    const size_t lost = db["lost"].size();
    table.row({printable(db["name"].text()), size_text(db["size_bytes"].number()), printable(db["position"].text()),
               printable(db["state"].text()),
               db["lag_ms"].is_null() ? "-" : duration_text(static_cast<int64_t>(db["lag_ms"].number())),
               size_text(db["log_bytes"].number()), lost == 0 ? "-" : std::to_string(lost)});
  }
  return table.text();
}

Result<int> show_position(CliCall& call, const std::string& answer) {
  const std::string position = TRY(parse_answer(answer))["position"].text();
  call.out() << (call.has("json") ? answer : printable(position) + "\n");
  return 0;
}

// Asks until the answer is 200. Where `is_long_poll`, the node is told how much time is left.
Result<std::string> ask_until_granted(CliCall& call, const std::string& target, bool is_long_poll) {
  using namespace std::chrono;
  const milliseconds time_max = TRY(call.duration("timeout", seconds(30)));
  const auto until = steady_clock::now() + time_max;
  NodeClient node = TRY(call.node());
  for (;;) {
    const milliseconds left =
        std::clamp(ceil<milliseconds>(until - steady_clock::now()), milliseconds(0), kLongPollMax);
    const std::string timeout = is_long_poll ? "&timeout=" + std::to_string(left.count()) + "ms" : "";
    Result<std::string> answer = node.fetch("GET", target + timeout, {.silence_max = left + kLongPollGrace});
    if (answer.ok() || !NodeClient::may_pass(answer.error())) return answer;
    if (steady_clock::now() >= until)
      return answer.error().with_context("gave up after " + duration_text(time_max.count()));
    std::this_thread::sleep_for(kWaitRetry);
  }
}

}  // namespace

Result<int> list_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("list takes one name or pattern");
  TRY(call.exclude({"names", "json"}));
  NodeClient node = TRY(call.node());
  const std::string pattern = call.words().empty() ? "*" : call.words()[0];
  const std::string answer = TRY(node.fetch("GET", "/databases?match=" + percent_encode(pattern)));
  const Json listing = TRY(parse_answer(answer));
  if (call.has("json")) {
    call.out() << answer;
    return 0;
  }
  const std::vector<Json> databases = listing["databases"].items();
  if (call.has("names")) {
    // Scripts pass these names on, so they get their bytes. run_cli() escapes them for a terminal.
    for (const Json& db : databases) {
      call.out() << (has_control_characters(db["name"].text()) ? printable(db["name"].text()) : db["name"].text())
                 << "\n";
    }
  } else {
    call.show(databases_table(databases));
  }
  return 0;
}

Result<int> position_command(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("position takes a database's name");
  const std::string target = TRY(database_target(call.words()[0]));
  NodeClient node = TRY(call.node());
  return show_position(call, TRY(node.fetch("GET", target)));
}

Result<int> wait_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  std::string conditions;
  for (const char* flag : {"role", "max-lag"}) {
    if (call.has(flag))
      conditions += (conditions.empty() ? "?" : "&") + (flag + ("=" + percent_encode(call.value(flag))));
  }
  if (words.empty()) {
    TRY(ask_until_granted(call, "/readyz" + conditions, false));
    call.show_done(call.out(), "the node is ready");
    return 0;
  }
  if (words.size() != 2) return call.wrong("wait takes a database's name and a position, or nothing");
  if (!conditions.empty()) return call.wrong("-role and -max-lag are for a wait without a position");
  TRY(call.txid_of(words[1]));
  const std::string target = TRY(database_target(words[0])) + "/wait?txid=" + percent_encode(words[1]);
  return show_position(call, TRY(ask_until_granted(call, target, true)));
}

}  // namespace litefs
