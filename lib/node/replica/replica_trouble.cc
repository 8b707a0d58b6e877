// ReplicaRole, where a database cannot take what the primary sends:
//
//   1. what follows under the same start is dropped, and the primary is told to send no more (refuse_database);
//   2. after a pause the database is brought to where it can be read and written (try_again);
//   3. the primary is asked for what follows on what is there by then (ask_again).
//
// Where the connection ends in between, the next one begins with 3.
#include <algorithm>

#include "node/replica/replica_role.h"

namespace litefs {
namespace {

struct Pauses {
  int64_t first_ms;
  int doublings_max;
};

// What must fit before a database whose disk was full is asked for again.
constexpr uint64_t kRoomToGoOnBytes = 4u << 20;

bool passes_soon(ErrorCode code) {
  return code == ErrorCode::kBusy || code == ErrorCode::kTimedOut || code == ErrorCode::kCancelled;
}

Pauses pauses_after(ErrorCode code) {
  if (passes_soon(code)) return {100, 3};
  if (code == ErrorCode::kNoSpace) return {1000, 6};
  // Each of these leaves a copy under lost/.
  if (code == ErrorCode::kDiverged) return {50, 16};
  return {100, 9};
}

}  // namespace

void ReplicaRole::cannot_take(Incoming& incoming, const Error& error, bool brought_data) {
  ApplyQueue& queue = incoming.queue;
  Trouble& trouble = incoming.trouble;
  const ErrorCode code = error.code();
  // An application has it open: nothing is lost yet, and the next try is soon.
  const bool only_waits = passes_soon(code) && !brought_data && !queue.is_broken();
  look_again(incoming);
  if (!only_waits) {
    queue.mark_broken();
    if (session_ && queue.start().stream_id != 0) {
      session_->refuse_database(queue.start().stream_id, error.message());
      trouble.must_ask = true;
    }
  }
  if (stopping_ || search_.is_over) return;
  if (queue.database() && queue.database()->info().state == DatabaseState::kStopped) {
    incoming.is_expected = false;  // until it is opened anew, as was said when it was stopped
    return;
  }
  const int64_t now_ms = threads_.loop.now_ms();
  if (code != trouble.code || now_ms - trouble.failed_ms > 2 * trouble.pause_ms + 60'000) trouble.failures = 0;
  const Pauses pauses = pauses_after(code);
  trouble.code = code;
  trouble.failed_ms = now_ms;
  trouble.pause_ms = pauses.first_ms << std::min(trouble.failures++, pauses.doublings_max);
  if (!only_waits) {
    trouble.text = error.message();
    repeats_
        .line(LogLevel::kWarning, "a database cannot take what comes; trying again", queue.name(),
              error_code_name(code), now_ms)
        .kv("database", queue.name())
        .error(error);
  }
  if (!trouble.retry) trouble.retry = threads_.loop.timer([this, &incoming] { try_again(incoming); });
  trouble.retry->start(trouble.pause_ms);
}

void ReplicaRole::try_again(Incoming& incoming) {
  ApplyQueue& queue = incoming.queue;
  Status opened = queue.open(store_);
  if (!opened.ok()) return cannot_take(incoming, opened.error(), false);
  queue.run({},
            [code = incoming.trouble.code, why = incoming.trouble.text,
             broken = queue.broken()](Database& database) -> Status {
              if (*broken) {
                database.snapshot().abort();
                database.records().abort_large();
                if (code == ErrorCode::kNoSpace) TRY(database.files().check_room(kRoomToGoOnBytes));
                // What is here is no state that the primary could continue: it is kept, and compared.
                if (code == ErrorCode::kDiverged) TRY(database.mark_diverged(why));
              }
              return database.attach();
            });
}

void ReplicaRole::ask_again(Incoming& incoming) {
  if (!session_ || !std::exchange(incoming.trouble.must_ask, false)) return;
  const DatabaseInfo info = incoming.queue.database()->info();
  const bool has_any = info.received != Position();
  incoming.told = info.received;
  session_->want_database(
      {.name = incoming.queue.name(), .id = has_any ? info.id : DatabaseId(), .position = info.received});
}

void ReplicaRole::is_well(Incoming& incoming) {
  if (incoming.trouble.text.empty()) return;
  incoming.trouble.text.clear();
  const std::string& name = incoming.queue.name();
  if (repeats_.over(name)) log_.info("a database takes what comes again").kv("database", name);
}

std::map<std::string, std::string> ReplicaRole::troubles() const {
  std::map<std::string, std::string> out;
  for (const auto& [name, incoming] : incoming_) {
    const Trouble& trouble = incoming.trouble;
    if (!incoming.queue.is_broken() || trouble.text.empty()) continue;
    const std::string until = trouble.code == ErrorCode::kNoSpace ? "until there is room: " : "and tries again: ";
    out[name] = "cannot take what the primary sends " + until + trouble.text;
  }
  return out;
}

}  // namespace litefs
