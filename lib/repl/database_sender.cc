#include "repl/database_sender.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace litefs {

using wire::DatabaseHow;
using wire::EndReason;
using wire::SnapshotReason;

namespace {

const char* sender_state_name(DatabaseSender::State state) {
  using State = DatabaseSender::State;
  switch (state) {
    case State::kAwaited: return "awaited";
    case State::kOpening: return "opening";
    case State::kReading: return "catching-up";
    case State::kLive: return "live";
    case State::kStartingSnapshot:
    case State::kSnapshot:
    case State::kPagesBusy: return "snapshot";
    case State::kComparing: return "comparing";
    case State::kWaiting: return "failed";
    case State::kRefused: return "refused";
    case State::kOver: return "over";
  }
  return "?";
}

}  // namespace

DatabaseSender::DatabaseSender(const SenderContext& context, SenderOwner& owner, const PrimaryDatabase& database,
                               const wire::DatabaseHeld* held)
    : context_(context),
      owner_(owner),
      name_(database.name),
      id_(database.id),
      readable_(database.readable),
      records_(context.source, context.link, name_),
      latest_(database.position) {
  records_.set_commit(database.commit.value_or(database.position.txid));
  if (!held) return;
  held_id_ = held->id;
  records_.continue_from(held->position);
}

SenderStatus DatabaseSender::status() const {
  return {.name = name_,
          .state = sender_state_name(state_),
          .trouble = trouble_,
          .sent = records_.sent(),
          .latest = latest_,
          .received = received_,
          .durable = durable_};
}

std::optional<wire::HeartbeatEntry> DatabaseSender::take_heartbeat_entry() {
  if (stream_id_ == 0 || !std::exchange(changed_, false)) return std::nullopt;
  return wire::HeartbeatEntry{.stream_id = stream_id_,
                              .position = latest_,
                              .commit = std::min(records_.commit(), latest_.txid),
                              .left_bytes = left_bytes_};
}

void DatabaseSender::begin(const std::optional<Permissions>& known) {
  // The replica's own claim, until the log has been looked at: else it would seem to have nothing meanwhile.
  if (held_id_ == id_ || !readable_) received_ = records_.sent().txid;
  if (!readable_) {
    context_.link.repeats()
        .line(LogLevel::kWarning, "a database cannot be read now; replicas wait for it", name_, "read",
              context_.link.now_ms())
        .kv("database", name_);
  }
  // It has that from the same primary, by another way: this node will get it, too.
  const bool is_ahead = records_.sent().epoch.value != 0 && records_.sent().epoch == context_.fed_epoch &&
                        latest_.before(records_.sent());
  if (!readable_ || is_ahead) {
    state_ = State::kAwaited;
    retry_at_ms_ = context_.link.now_ms() + context_.retry_ms;
    return;
  }
  bool has_nothing = held_id_.value == 0 && records_.sent() == Position{};
  if (!has_nothing && held_id_ != id_) {
    snapshot_reason_ = SnapshotReason::kAnotherDatabase;
    needs_snapshot_ = compares_ = true;
    return go(State::kStartingSnapshot);
  }
  hold_ = context_.source.hold_log(name_, id_, records_.sent().txid);
  bool stands_there = held_id_ == id_ && records_.sent() == latest_;
  if (!stands_there) return go(State::kOpening);
  announce(DatabaseHow::kContinue, known);
  state_ = State::kLive;
  send_commit();
  owner_.acknowledged(*this);
}

void DatabaseSender::refused_by_replica(TxId received, const std::string& why) {
  received_ = received;
  trouble_ = why;
  state_ = State::kRefused;
  hold_ = context_.source.hold_log(name_, id_, received);
}

void DatabaseSender::look_for_database() {
  std::optional<PrimaryDatabase> found = context_.source.database(name_);
  if (found && !found->readable) {
    retry_at_ms_ = context_.link.now_ms() + context_.retry_ms;
    return;
  }
  if (!found) {
    const bool has_nothing = held_id_.value == 0 && records_.sent() == Position{};
    if (!has_nothing) return say_unknown();
    state_ = State::kOver;
    return;
  }
  readable_ = true;
  id_ = found->id;
  latest_ = found->position;
  records_.set_commit(found->commit.value_or(latest_.txid));
  begin(found->permissions);
}

void DatabaseSender::say_unknown() {
  announce(DatabaseHow::kUnknown);
  owner_.give_back_stream_id(stream_id_);
  stream_id_ = 0;
  state_ = State::kOver;
}

void DatabaseSender::go(State state) {
  state_ = state;
  owner_.want_turn(*this);
}

// Wraps the end of a step: ignored when this sender is gone by then.
template <class T>
std::function<void(Result<T>)> DatabaseSender::step(void (DatabaseSender::*next)(Result<T>)) {
  in_turn_ = true;
  return [this, alive = std::weak_ptr<char>(alive_), next](Result<T> result) {
    if (alive.expired()) return;
    in_turn_ = false;
    owner_.turn_done();
    if (state_ != State::kOver) (this->*next)(std::move(result));
  };
}

void DatabaseSender::take_turn() {
  PrimarySource& source = context_.source;
  switch (state_) {
    case State::kOpening: return source.open_feed(name_, id_, records_.sent(), step(&DatabaseSender::opened));
    case State::kReading: read_target_ = latest_; return feed_->read(kReadBytes, step(&DatabaseSender::read));
    case State::kStartingSnapshot:
      // Held before the copy begins: its start cannot be before what is the newest now.
      hold_ = source.hold_log(name_, id_, latest_.txid);
      return source.start_snapshot(name_, compares_, step(&DatabaseSender::snapshot_started));
    case State::kSnapshot: return snapshot_->read(step(&DatabaseSender::snapshot_read));
    case State::kAwaited:
    case State::kLive:
    case State::kPagesBusy:
    case State::kComparing:
    case State::kWaiting:
    case State::kRefused:
    case State::kOver: break;
  }
  CHECK_EQ(sender_state_name(state_), std::string("a state with a step"));  // others never ask for a turn
}

void DatabaseSender::opened(Result<std::unique_ptr<LogFeed>> feed) {
  if (!feed.ok()) {
    ErrorCode code = feed.error().code();
    bool no_way = code == ErrorCode::kNotFound || code == ErrorCode::kDiverged;
    // Right behind a snapshot it would only lead to the next one, at once and for ever.
    if (!no_way || needs_snapshot_) return fail(feed.error());
    return snapshot_instead(feed.error());
  }
  needs_snapshot_ = false;
  held_id_ = id_;
  feed_ = std::move(feed).value();
  if (stream_id_ == 0) {
    announce(DatabaseHow::kContinue);
    owner_.acknowledged(*this);  // the log has the position that it has claimed
  }
  go(State::kReading);
}

void DatabaseSender::snapshot_instead(const Error& why) {
  bool is_new = held_id_.value == 0 && records_.sent() == Position{};
  bool diverged = why.code() == ErrorCode::kDiverged || latest_.before(records_.sent());
  snapshot_reason_ = is_new ? SnapshotReason::kNew : diverged ? SnapshotReason::kDiverged : SnapshotReason::kTooOld;
  if (stream_id_ != 0) end(EndReason::kResync, why.message());
  feed_.reset();
  needs_snapshot_ = true;
  compares_ = !is_new;
  go(State::kStartingSnapshot);
}

// A failure is this database's alone; the others go on. It is tried again, each time later.
void DatabaseSender::fail(const Error& error) {
  context_.link.repeats()
      .line(LogLevel::kError, "sending a database failed", name_, error_code_name(error.code()), context_.link.now_ms())
      .kv("database", name_)
      .error(error);
  trouble_ = error.message();
  if (stream_id_ != 0) end(EndReason::kFailed, error.message());
  feed_.reset();
  snapshot_.reset();
  state_ = State::kWaiting;
  retry_at_ms_ = context_.link.now_ms() + pause_.next().count();
}

void DatabaseSender::tick() {
  if (state_ == State::kPagesBusy) return go(State::kSnapshot);
  const bool waits = state_ == State::kWaiting || state_ == State::kAwaited;
  if (!waits || context_.link.now_ms() < retry_at_ms_) return;
  if (state_ == State::kAwaited) return look_for_database();
  go(needs_snapshot_ ? State::kStartingSnapshot : State::kOpening);
}

void DatabaseSender::announce(DatabaseHow how, const std::optional<Permissions>& known) {
  stream_id_ = owner_.take_stream_id(*this);
  records_.stream_begun();
  changed_ = true;
  context_.link.send(wire::Database{.stream_id = stream_id_,
                                    .name = name_,
                                    .id = id_,
                                    .how = how,
                                    .from = records_.sent(),
                                    .reason = snapshot_reason_});
  if (known) return context_.link.send(wire::DatabasePermissions{.stream_id = stream_id_, .permissions = *known});
  if (how != DatabaseHow::kUnknown) send_permissions();
}

void DatabaseSender::send_permissions() {
  if (stream_id_ == 0) return;
  const std::optional<PrimaryDatabase> database = context_.source.database(name_);
  if (!database || !database->permissions) return;
  context_.link.send(wire::DatabasePermissions{.stream_id = stream_id_, .permissions = *database->permissions});
}

void DatabaseSender::end(EndReason reason, const std::string& text) {
  if (stream_id_ != 0) {
    context_.link.send(wire::DatabaseEnd{.stream_id = stream_id_, .reason = reason, .text = text});
    owner_.give_back_stream_id(stream_id_);
  }
  stream_id_ = 0;
  records_.stream_ended();
}

void DatabaseSender::read(Result<FeedChunk> chunk) {
  if (!chunk.ok()) {
    if (chunk.error().code() == ErrorCode::kNotFound) return snapshot_instead(chunk.error());
    if (chunk.error().code() != ErrorCode::kDiverged) return fail(chunk.error());
    end(EndReason::kResync,
        chunk.error().message());  // the log was cut: look again where it stands
    feed_.reset();
    return go(State::kOpening);
  }
  const FeedChunk& c = chunk.value();
  left_bytes_ = c.left_bytes;
  changed_ = true;
  for (const FeedPiece& piece : c.pieces) {
    Status sent = records_.send_piece(stream_id_, c, piece);
    if (!sent.ok()) return fail(sent.error());
    if (piece.ends()) record_sent(piece.place.drops);
    if (state_ == State::kOver) return;
  }
  if (c.pieces.empty() && (records_.is_within_record() || records_.sent().before(read_target_))) {
    return fail(Error(ErrorCode::kCorrupt, "the log of " + name_ + " ends before what was committed (TXID " +
                                               hex16(records_.sent().txid.value) + " of " +
                                               hex16(read_target_.txid.value) + ")"));
  }
  send_commit();
  bool caught_up = !records_.is_within_record() && !records_.sent().before(latest_);
  if (!caught_up) return owner_.want_turn(*this);
  pause_.reset();
  trouble_.clear();
  left_bytes_ = 0;
  feed_.reset();
  state_ = State::kLive;
}

void DatabaseSender::snapshot_started(Result<SnapshotStart> start) {
  if (!start.ok()) {
    if (start.error().code() != ErrorCode::kNotFound) return fail(start.error());
    return say_unknown();
  }
  SnapshotStart& s = start.value();
  id_ = held_id_ = s.id;
  records_.continue_from(s.start);
  received_ = durable_ = TxId{};
  if (latest_.before(records_.sent())) latest_ = records_.sent();
  announce(compares_ || s.is_resumable ? DatabaseHow::kDifference : DatabaseHow::kSnapshot);
  snapshot_ = std::make_unique<SnapshotTransfer>(context_.link, name_, stream_id_, s);
  context_.link.log()
      .info(compares_ ? "sending the difference" : "sending a snapshot")
      .kv("database", name_)
      .kv("reason", wire::snapshot_reason_name(snapshot_reason_))
      .kv("start", s.start.txid);
  go(State::kSnapshot);
}

void DatabaseSender::snapshot_read(Result<SnapshotChunk> chunk) {
  using Next = SnapshotTransfer::Next;
  const Result<Next> next = snapshot_->send(std::move(chunk));
  if (!next.ok()) return fail(next.error());
  switch (next.value()) {
    case Next::kRead: return owner_.want_turn(*this);
    case Next::kWaitForPages: state_ = State::kPagesBusy; return;
    case Next::kWaitForSums: state_ = State::kComparing; return;
    case Next::kDone: break;
  }
  if (latest_.before(snapshot_->consistent_at())) latest_ = snapshot_->consistent_at();
  snapshot_.reset();
  go(State::kOpening);
}

Status DatabaseSender::answered(wire::Sums sums) {
  const bool was_asked = state_ == State::kComparing && snapshot_->take_sums(std::move(sums));
  if (!was_asked) return Error(ErrorCode::kCorrupt, "SUMS: of " + name_ + ", as nobody asked for");
  go(State::kSnapshot);
  return {};
}

// ---- records
// ----------------------------------------------------------------------------------------

void DatabaseSender::record_sent(bool drops) {
  if (latest_.before(records_.sent())) {
    latest_ = records_.sent();
    changed_ = true;
  }
  if (!drops) return;
  end(EndReason::kDropped, "");
  state_ = State::kOver;
}

void DatabaseSender::committed(const std::shared_ptr<const CommitBatch>& batch) {
  if (state_ == State::kAwaited) return look_for_database();  // it can be read now
  if (latest_.before(batch->after)) {
    latest_ = batch->after;
    changed_ = true;
  }
  const TxId commit = batch->commit.value_or(batch->after.txid);
  if (commit > records_.commit()) {
    records_.set_commit(commit);
    changed_ = true;
  }
  if (state_ == State::kLive && records_.sent().before(batch->after)) send_batch(batch);
  send_commit();
}

void DatabaseSender::want_sync(TxId through) {
  records_.want_sync(through);
  send_commit();
}

void DatabaseSender::send_commit() {
  if (state_ == State::kLive || state_ == State::kReading) records_.send_commit(stream_id_);
}

void DatabaseSender::send_batch(const std::shared_ptr<const CommitBatch>& batch) {
  // Behind: the log has everything, and its feed is read when the queue has drained.
  if (batch->records.empty() || !records_.take_room(batch->bytes)) return go(State::kOpening);
  for (const CommitBatch::Record& record : batch->records) {
    if (!records_.sent().before(record.info.position)) continue;
    if (!records_.send_record(stream_id_, batch, record)) return go(State::kOpening);
    record_sent(record.drops);
    if (state_ == State::kOver) return;
  }
}

Status DatabaseSender::acked(TxId received, TxId durable) {
  if (received > records_.sent().txid) {
    return Error(ErrorCode::kCorrupt, "ACK: " + name_ + " through TXID " + hex16(received.value) + ", but only " +
                                          hex16(records_.sent().txid.value) + " was sent");
  }
  // What a power cut takes from the replica may have gone from the log, too: then the two compare their pages.
  if (received > received_ && hold_) hold_->advance(received);
  received_ = std::max(received_, received);
  durable_ = std::max(durable_, durable);
  // What counts for a commit never passes what the log has given, also after a snapshot has set the stream back.
  CHECK_LE(received_.value, records_.sent().txid.value);
  return {};
}

}  // namespace litefs
