#include "tools/cli/commands/cli_changes.h"

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <thread>

#include "base/text.h"
#include "operations/changes/feed_follower.h"
#include "operations/changes/webhook.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kPostTimeout{30'000};
// Together they stay below the 100 KiB that Express takes by default.
constexpr size_t kPostEvents = 100, kPostBytesPerEvent = 1000;
constexpr std::chrono::milliseconds kRetryWithoutFollow{60'000};
// Shorter than the stop-timeout of an application under if-primary.
constexpr std::chrono::seconds kLastDeliveryMax{5};
// Longer than a moved cursor takes to reach another container through the backup.
constexpr std::chrono::seconds kCursorRest{5};
constexpr std::chrono::milliseconds kCursorLookEvery{100};

Result<following::FeedRequest> read_feed_request(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("name one database");
  const std::string format = call.value("format"), url = call.value("post"), since = call.value("since");
  if (call.has("format") && format != "json" && format != "debezium")
    return call.wrong_value("-format: '" + format + "' is neither json nor debezium");
  if (call.has("skip-truncates") && format != "debezium")
    return call.wrong_value("-skip-truncates is for -format debezium");
  if (call.has("post") && !url.starts_with("http://") && !url.starts_with("https://"))
    return call.wrong_value("-post: the URL must begin with http:// or https://");
  if (call.has("post") && !call.has("cursor"))
    return call.wrong_value("-post needs -cursor FILE, to resume after a restart");
  if (call.has("timeout") && !call.has("post"))
    return call.wrong_value("-timeout is for -post; see -retry-for and -no-follow");
  if (call.has("since") && (!since.contains('/') || !call.txid_of(since).ok()))
    return call.wrong_value("-since: '" + since + "' is not TXID/CHECKSUM, as 'litefs position' prints it");
  return following::FeedRequest{.database = call.words()[0],
                                .since = since,
                                .tables = call.values("table"),
                                .allows_snapshot = call.has("snapshot"),
                                .ends_at_present = call.has("no-follow"),
                                .is_debezium = format == "debezium",
                                .skips_truncates = call.has("skip-truncates"),
                                // Else a webhook that writes to another table would be called without end.
                                .omits_empty_transactions = call.has("post"),
                                .waits_for_node = call.has("post") || call.has("retry-for")};
}

// A missing cursor may have been lost, or be on the former primary. So it never means "from now on".
Result<std::string> position_to_resume(following::CursorFile& cursor, const following::FeedRequest& request,
                                       const following::Patience& patience) {
  Result<std::string> stored = cursor.read();
  if (stored.ok() || stored.error().code() != ErrorCode::kNotFound) return stored;
  const std::string missing = stored.error().message();
  if (request.since.empty() && !request.allows_snapshot)
    return Error(ErrorCode::kNotFound, missing + "; say where to begin with -snapshot or -since POSITION");
  patience.warn(missing + "; beginning " + (request.since.empty() ? "with all rows" : "after " + request.since));
  return request.since;
}

// Two senders would post each commit twice, and the one that ends first can leave old rows as the receiver's last. So
// the one that sees the other's cursor stands back, and then goes on from wherever that has stopped.
Status wait_until_cursor_rests(following::CursorFile& cursor, following::FeedRequest& request,
                               const std::function<Status()>& check_signal) {
  for (auto moved_at = std::chrono::steady_clock::now(); std::chrono::steady_clock::now() < moved_at + kCursorRest;) {
    if (!cursor.check_unmoved().ok()) {
      request.since = TRY(cursor.read());
      moved_at = std::chrono::steady_clock::now();
    }
    TRY(check_signal());
    std::this_thread::sleep_for(kCursorLookEvery);
  }
  return {};
}

// Rows go on whether or not the node takes the report.
Result<following::ReportWebhook> webhook_reporter(CliCall& call) {
  return following::ReportWebhook(
      [node = TRY(call.node()), name = percent_encode(call.words()[0])](bool is_failing) mutable {
        const std::string target = "/databases/" + name + "/changes?failing=" + (is_failing ? "true" : "false");
        static_cast<void>(node.fetch("POST", target, {kPostTimeout}).ok());
      });
}

Result<following::BatchLimit> read_batch_limit(CliCall& call) {
  const following::BatchLimit most;
  if (!call.has("post") && !call.has("batch")) return most;
  const size_t events = TRY(call.count("batch", kPostEvents));
  if (events > most.events) return call.wrong_value("-batch is at most " + std::to_string(most.events));
  return following::BatchLimit{events, std::min(events * kPostBytesPerEvent, most.bytes)};
}

Result<following::Delivery::Receiver> choose_receiver(CliCall& call, following::BatchLimit limit,
                                                      const following::Patience& patience) {
  const std::chrono::milliseconds timeout = TRY(call.duration("timeout", kPostTimeout));
  if (timeout.count() == 0) return call.wrong_value("-timeout must be above 0");
  if (call.has("post"))
    return following::webhook(call.value("post"), timeout, limit, patience, TRY(webhook_reporter(call)));
  return following::Delivery::Receiver([&call](const following::Batch& batch) -> Status {
    if (!(call.out() << batch.lines << std::flush)) return Error(ErrorCode::kIo, "standard output cannot be written");
    // After a power cut, the cursor must not be ahead of an output file. Pipes and terminals have no sync.
    if (!call.has("cursor") || fdatasync(call.streams().out_fd) == 0 || errno == EINVAL) return {};
    return errno_error(errno, "sync standard output");
  });
}

// Runs `work` on a thread, so that a signal lets a delivery finish, and yet ends one that hangs.
Result<int> deliver_until_signal(const std::function<Status()>& work, std::atomic<bool>& is_stopping) {
  const std::unique_ptr<Signals> signals = TRY(Signals::create());
  std::future<Status> working = std::async(std::launch::async, [&] {
    Status ended = work();
    signals->wake();
    return ended;
  });
  Signals::Event event;
  while (event.kind != Signals::Event::Kind::kWoken && !event.stops() && !event.reloads())
    event = signals->wait(std::nullopt);
  is_stopping = true;
  signals->release();
  if (event.signal != 0 && working.wait_for(kLastDeliveryMax) != std::future_status::ready) {
    // std::cerr would first flush the output, which may be what hangs.
    dprintf(STDERR_FILENO, "litefs: stopped before a delivery had finished; resuming repeats its transactions\n");
    std::_Exit(128 + event.signal);
  }
  const Status ended = working.get();
  if (ended.ok()) return 0;
  if (event.signal != 0 && ended.error().code() == ErrorCode::kCancelled) return 128 + event.signal;
  return ended.error();
}

Result<int> deliver_changes(CliCall& call, following::FeedRequest request) {
  const auto retry_for = request.ends_at_present ? kRetryWithoutFollow : std::chrono::milliseconds::max();
  std::atomic<bool> is_stopping = false;
  following::CursorFile cursor(call.value("cursor"));
  const auto check_signal = [&] { return is_stopping ? Error(ErrorCode::kCancelled, "interrupted") : Status(); };
  const auto warn = [&](const std::string& what) { call.err() << "litefs: " + what + "\n" << std::flush; };
  const following::Patience patience{warn, [&] { return is_stopping ? check_signal() : cursor.check_unmoved(); },
                                     TRY(call.duration("retry-for", retry_for))};
  const following::BatchLimit limit = TRY(read_batch_limit(call));
  const following::Delivery::Receiver receiver = TRY(choose_receiver(call, limit, patience));
  NodeClient node = TRY(call.node());
  if (call.has("cursor")) {
    TRY(cursor.lock());
    request.since = TRY(position_to_resume(cursor, request, patience));
  }
  if (call.has("post")) cursor.heed_others();
  const auto follow = [&]() -> Status {
    for (;;) {
      following::Delivery delivery(receiver, limit, call.has("cursor") ? &cursor : nullptr);
      Status ended = following::follow_feed(node, request, delivery, patience);
      if (ended.ok() || !cursor.was_moved()) return ended;
      warn("another sender has moved the cursor; this one goes on from there once it rests");
      TRY(wait_until_cursor_rests(cursor, request, check_signal));
    }
  };
  return deliver_until_signal(follow, is_stopping);
}

}  // namespace

Result<int> changes_command(CliCall& call) {
  Result<int> ended = deliver_changes(call, TRY(read_feed_request(call)));
  // The sender runs in the background, where nobody sees it end. kBusy: another one has the cursor.
  if (call.has("post") && !ended.ok() && ended.error().code() != ErrorCode::kBusy) {
    if (const Result<following::ReportWebhook> report = webhook_reporter(call); report.ok()) report.value()(true);
  }
  return ended;
}

}  // namespace litefs
