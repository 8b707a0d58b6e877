#include "tools/cli/commands/cli_events.h"

#include <thread>

#include "base/text_table.h"
#include "base/unit_text.h"
#include "json/json.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kFollowRetry{250};
constexpr size_t kEventLineBytesMax = 64u << 10;
// Leaves room for the rest of a request's head.
constexpr size_t kSinceBytesMax = HttpParser::kHeadBytesMax - 4096;

// Of databases, by name: TXID/CHECKSUM, or a TXID alone.
using EventPositions = std::map<std::string, std::string>;

class EventFollower {
 public:
  EventFollower(CliCall& call, NodeClient node, EventPositions since, uint64_t count)
      : call_(call),
        node_(std::move(node)),
        shown_(std::move(since)),
        left_(count),
        query_("?match=" + percent_encode(call.words().empty() ? "*" : call.words()[0])) {}

  Status run() {
    for (;;) {
      const Status ended = follow();
      if (ended.ok() || !has_begun_ || !NodeClient::may_pass(ended.error())) return ended;
      if (std::exchange(is_connected_, false)) warn(ended.error().message() + "; connecting again");
      std::this_thread::sleep_for(kFollowRetry);
    }
  }

 private:
  void warn(const std::string& what) { call_.err() << "litefs: " << what << std::endl; }

  // Follows one connection. Succeeds when enough transactions are shown.
  Status follow() {
    const std::string since = since_query(TRY(look()));
    BlockingHttp stream({.silence_max = HttpPatience::kLong});
    TRY(node_.call(stream, "GET", "/events" + query_ + since));
    has_begun_ = is_connected_ = true;
    for (std::string line;;) {
      const ByteView part = TRY(stream.read());
      if (part.empty()) return Error(ErrorCode::kUnavailable, "the node has ended its events");
      for (const uint8_t byte : part) {
        line += static_cast<char>(byte);
        if (byte == '\n') TRY(show(std::exchange(line, "")));
        if (left_ == 0) return {};
      }
      if (line.size() > kEventLineBytesMax) return Error(ErrorCode::kCorrupt, "the answer is no stream of events");
      if (!call_.out().flush()) return Error(ErrorCode::kIo, "standard output cannot be written");
    }
  }

  // Asks where the databases stand, and takes note of those that are new.
  Result<EventPositions> look() {
    const std::string answer = TRY(node_.fetch("GET", "/databases" + query_));
    const Json listing = TRY(parse_answer(answer));
    EventPositions now;
    for (const Json& db : listing["databases"].items()) {
      now[db["name"].text()] = db["position"].text();
      shown_.emplace(db["name"].text(), has_begun_ ? hex16(0) : db["position"].text());
    }
    return now;
  }

  // Names as many databases as a request holds, first those that have moved.
  std::string since_query(EventPositions now) {
    std::string query;
    size_t left_out = 0;
    for (const bool moved : {true, false}) {
      for (const auto& [name, position] : shown_) {
        if ((now[name] != position) != moved) continue;
        if (query.size() < kSinceBytesMax) {
          query += "&since=" + percent_encode(name + ":" + position);
        } else if (moved) {
          ++left_out;
        }
      }
    }
    if (left_out != 0)
      warn("too many databases have changed meanwhile: that is not shown of " + std::to_string(left_out));
    return query;
  }

  Status show(const std::string& line) {
    if (line == "\n") return {};
    const Json event = TRY(parse_answer(line));
    const Json data = event["data"];
    const std::string text = event["type"].text() == "tx"      ? take_transaction(event["db"].text(), data)
                             : data["isPrimary"].is_true()     ? "this node is the primary"
                             : data["hostname"].text().empty() ? "no primary is known"
                                                               : data["hostname"].text() + " is the primary";
    call_.show(call_.has("json") ? line : printable(text) + "\n");
    return {};
  }

  // Answers its line for people.
  std::string take_transaction(const std::string& name, const Json& data) {
    const std::string position = data["txID"].text() + "/" + data["postApplyChecksum"].text();
    const std::string before = std::exchange(shown_[name], position);
    const auto txid = [](const std::string& text) { return std::strtoull(text.c_str(), nullptr, 16); };
    const bool has_gap = data["gap"].is_true() || (!before.empty() && txid(position) != txid(before) + 1);
    const uint64_t size_bytes = data["commit"].number() * data["pageSize"].number();
    std::string size = size_bytes == 0 ? "deleted" : size_text(size_bytes);
    size.resize(std::max<size_t>(size.size(), 7), ' ');
    --left_;
    return data["timestamp"].text() + "  " + position + "  " + size + "  " + name + (has_gap ? "  after a gap" : "");
  }

  CliCall& call_;
  NodeClient node_;
  EventPositions shown_;
  uint64_t left_;  // transactions to show
  const std::string query_;
  bool has_begun_ = false;
  bool is_connected_ = false;
};

}  // namespace

Result<int> events_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("events takes one name or pattern");
  EventPositions since;
  for (const std::string& given : call.values("since")) {
    const size_t colon = given.rfind(':');
    if (colon == std::string::npos) return call.wrong_value("-since: '" + given + "' is not NAME:POSITION");
    TRY(call.txid_of(given.substr(colon + 1)));
    since[given.substr(0, colon)] = given.substr(colon + 1);
  }
  const uint64_t count = TRY(call.count("n", UINT64_MAX));
  NodeClient node = TRY(call.node());
  TRY(EventFollower(call, node, since, count).run());
  return 0;
}

}  // namespace litefs
