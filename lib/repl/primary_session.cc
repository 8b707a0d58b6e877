#include "repl/primary_session.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace litefs {

using wire::FrameType;
using wire::RefuseCode;

PrimarySession::PrimarySession(PrimarySource& source, Owner& owner, Clock& clock, const Log& log,
                               const PrimarySessionOptions& options, std::unique_ptr<Stream> stream)
    : source_(source), owner_(owner), clock_(clock), log_(log), options_(options), stream_(std::move(stream)) {}

void PrimarySession::start(ByteView received_bytes, int64_t now_ms) {
  now_ms_ = heartbeat_ms_ = now_ms;
  watch_.start(now_ms);
  connected_wall_ms_ = clock_.wall_ms();
  stream_->set_low_water(options_.queue_bytes_max / 4);
  stream_->start(StreamEvents{.on_data = [this](ByteView data) { received(data); },
                              .on_closed = [this](const Status& why) { end(why); },
                              .on_drained = [this] { run_turns(); },
                              .on_turn_end = [this] { run_turns(); }});
  stream_->write(ByteView(wire::kPreface));
  if (!received_bytes.empty()) received(received_bytes);
}

// ---- what the replica says
// --------------------------------------------------------------------------

void PrimarySession::received(ByteView data) {
  reader_.feed(data);
  while (phase_ != Phase::kEnded && phase_ != Phase::kWaiting) {
    Result<std::optional<wire::Frame>> frame = reader_.next();
    Status handled;
    if (!frame.ok()) {
      handled = frame.error();
    } else if (!frame.value()) {
      return;
    } else {
      handled = dispatch(*frame.value());
    }
    if (!handled.ok() && phase_ != Phase::kEnded) {
      goodbye(wire::GoodbyeReason::kFailed, handled.error().message(), "");
    }
  }
}

Status PrimarySession::dispatch(const wire::Frame& frame) {
  switch (phase_) {
    case Phase::kHello:
      if (frame.type == FrameType::kHello) return on_hello(TRY(wire::Hello::parse(frame.payload)));
      break;
    case Phase::kDatabasesHeld:
      if (frame.type == FrameType::kDatabasesHeld) {
        return on_databases_held(TRY(wire::DatabasesHeld::parse(frame.payload)));
      }
      break;
    case Phase::kStreaming:
      if (frame.type == FrameType::kAck) return on_ack(TRY(wire::Ack::parse(frame.payload)));
      if (frame.type == FrameType::kSums) return on_sums(TRY(wire::Sums::parse(frame.payload)));
      if (frame.type == FrameType::kDatabaseRefused) {
        return on_database_refused(TRY(wire::DatabaseRefused::parse(frame.payload)));
      }
      if (frame.type == FrameType::kDatabaseWanted) {
        return on_database_wanted(TRY(wire::DatabaseWanted::parse(frame.payload)));
      }
      if (frame.type == FrameType::kSoftware) {
        replica_.software = TRY(wire::Software::parse(frame.payload));
        return {};
      }
      if (frame.type == FrameType::kSynced) {
        source_.replica_synced(replica_.node);
        return {};
      }
      if (frame.type == FrameType::kHandoff) {
        TRY(wire::Handoff::parse(frame.payload));
        source_.handoff_wanted(replica_.node);
        return {};
      }
      if (frame.type == FrameType::kHeartbeat) {
        TRY(wire::Heartbeat::parse(frame.payload));
        return {};
      }
      break;
    case Phase::kWaiting:
    case Phase::kEnded: return {};
  }
  if (frame.type == FrameType::kGoodbye) {
    return on_goodbye(TRY(wire::Goodbye::parse(frame.payload)));
  }
  return Error(ErrorCode::kCorrupt, "the replica sent a frame of type " + std::to_string(static_cast<int>(frame.type)) +
                                        " where none is expected");
}

// About the peer, by its host: a port is another one each time, and a node id is what it says.
LogLine PrimarySession::line(LogLevel level, std::string_view message, const std::string& kind) {
  return repeats()
      .line(level, message, host_of_peer(stream_->peer()), kind, now_ms_)
      .kv("address", stream_->peer())
      .kv("node", replica_.node);
}

Status PrimarySession::on_databases_held(wire::DatabasesHeld page) {
  if (held_.size() + page.databases.size() > wire::kDatabasesMax) {
    refuse(RefuseCode::kTooMany,
           "this node takes " + std::to_string(wire::kDatabasesMax) + " databases from a replica at most", "");
    return {};
  }
  for (wire::DatabaseHeld& d : page.databases) {
    std::string name = d.name;
    if (replica_.kind == wire::kKindFetch) fetched_.insert(name);
    if (!held_.emplace(name, std::move(d)).second) {
      return Error(ErrorCode::kCorrupt, "DATABASES_HELD: " + name + " is named twice");
    }
  }
  if (page.last) begin_streaming();
  return {};
}

void PrimarySession::begin_streaming() {
  phase_ = Phase::kStreaming;
  line(LogLevel::kInfo, "replica connected", "connected " + hex16(replica_.node.value) + hex16(replica_.epoch.value))
      .kv("host", replica_.hostname)
      .kv("databases", held_.size());
  owner_.joined(*this);
  source_.replica_joined(replica_);
  if (phase_ == Phase::kEnded) return;
  std::vector<PrimaryDatabase> databases = source_.databases();
  std::erase_if(databases, [this](const PrimaryDatabase& database) { return !wants(database.name); });
  source_.replica_compared(replica_.node, databases, held_);
  say_what_is_here(databases);
  for (const PrimaryDatabase& database : databases) {
    auto held = held_.find(database.name);
    add_sender(database, held == held_.end() ? nullptr : &held->second);
    if (held != held_.end()) held_.erase(held);
  }
  for (const auto& [name, held] : held_) say_unknown(held);
  held_.clear();
  heartbeat();
}

bool PrimarySession::wants(const std::string& name) const {
  return replica_.kind == wire::kKindFetch ? fetched_.contains(name) : replica_.filter.takes(name);
}

void PrimarySession::say_what_is_here(const std::vector<PrimaryDatabase>& databases) {
  std::vector<wire::DatabaseHeld> here;
  for (const PrimaryDatabase& database : databases) {
    if (database.name.empty() || database.name.size() > wire::kNameBytesMax) continue;  // add_sender() says so
    wire::DatabaseHeld& held = here.emplace_back(wire::DatabaseHeld{.name = database.name, .id = {}, .position = {}});
    if (database.readable) held.id = database.id;
    if (database.readable || replica_.kind == wire::kKindSurvey) held.position = database.position;
  }
  Bytes pages;
  wire::append_databases_held(here, pages);
  stream_->write(std::move(pages));
}

Status PrimarySession::on_ack(const wire::Ack& ack) {
  for (const wire::AckEntry& entry : ack.databases) {
    auto found = by_stream_id_.find(entry.stream_id);
    if (found == by_stream_id_.end()) {
      if (entry.stream_id < next_stream_id_) continue;  // on its way while we ended it
      return Error(ErrorCode::kCorrupt, "ACK: a stream id that was never given");
    }
    DatabaseSender& sender = *found->second;
    TRY(sender.acked(entry.received, entry.durable));
    acknowledged(sender);
    if (phase_ == Phase::kEnded) return {};
  }
  return {};
}

void PrimarySession::acknowledged(const DatabaseSender& sender) {
  source_.replica_acked(replica_.node, sender.name(), sender.received(), sender.durable());
}

Status PrimarySession::on_sums(wire::Sums sums) {
  auto found = by_stream_id_.find(sums.stream_id);
  if (found != by_stream_id_.end()) return found->second->answered(std::move(sums));
  if (sums.stream_id < next_stream_id_) return {};  // on its way while we ended it
  return Error(ErrorCode::kCorrupt, "SUMS: a stream id that was never given");
}

Status PrimarySession::on_database_refused(const wire::DatabaseRefused& said) {
  auto found = by_stream_id_.find(said.stream_id);
  if (found == by_stream_id_.end()) {
    if (said.stream_id < next_stream_id_) return {};  // on its way while we ended it
    return Error(ErrorCode::kCorrupt, "DATABASE_REFUSED: a stream id that was never given");
  }
  const DatabaseSender& refused = *found->second;
  const PrimaryDatabase database{.name = refused.name(), .id = refused.id(), .position = refused.latest()};
  SenderContext& context = *this;
  auto waits = std::make_unique<DatabaseSender>(context, database, nullptr);
  waits->refused_by_replica(refused.received(), said.text);
  remove_sender(database.name);
  senders_[database.name] = std::move(waits);
  return {};
}

Status PrimarySession::on_database_wanted(const wire::DatabaseWanted& wanted) {
  const std::string& name = wanted.held.name;
  auto found = senders_.find(name);
  if (found != senders_.end()) {
    const DatabaseSender::State state = found->second->state();
    if (state != DatabaseSender::State::kRefused && state != DatabaseSender::State::kOver) return {};
    remove_sender(name);
  }
  if (std::optional<PrimaryDatabase> database = source_.database(name); database && wants(name)) {
    add_sender(*database, &wanted.held);
  } else {
    say_unknown(wanted.held);
  }
  return {};
}

// The replica has a database that is not here.
void PrimarySession::say_unknown(const wire::DatabaseHeld& held) {
  send(wire::Database{
      .stream_id = next_stream_id_++, .name = held.name, .id = held.id, .how = wire::DatabaseHow::kUnknown});
}

Status PrimarySession::on_goodbye(const wire::Goodbye& said) {
  stream_->finish();
  end(said.reason == wire::GoodbyeReason::kFailed ? Status(Error(ErrorCode::kUnavailable, "the replica: " + said.text))
                                                  : Status());
  return {};
}

// ---- databases
// --------------------------------------------------------------------------------------

void PrimarySession::add_sender(const PrimaryDatabase& database, const wire::DatabaseHeld* held) {
  if (database.name.empty() || database.name.size() > wire::kNameBytesMax) {
    log_.error("a database's name is too long to be replicated").kv("database", database.name);
    return;
  }
  SenderContext& context = *this;  // a private base: make_unique could not convert
  auto sender = std::make_unique<DatabaseSender>(context, database, held);
  DatabaseSender& s = *sender;
  senders_[database.name] = std::move(sender);
  restless_.insert(&s);
  s.begin();
}

void PrimarySession::remove_sender(const std::string& name) {
  auto found = senders_.find(name);
  DatabaseSender* sender = found->second.get();
  std::erase(waiting_for_turn_, sender);
  restless_.erase(sender);
  if (sender->in_turn()) turn_done();
  sender->end(wire::EndReason::kReplaced, "");
  senders_.erase(found);
}

void PrimarySession::committed(const std::string& name, const std::shared_ptr<const CommitBatch>& batch) {
  // Before that, what is committed will be in the source's list.
  if (phase_ != Phase::kStreaming) return;
  auto found = senders_.find(name);
  if (found != senders_.end()) {
    DatabaseSender& sender = *found->second;
    restless_.insert(&sender);
    if (sender.awaits_database()) return sender.committed(batch);
    if (sender.id() == batch->id && sender.state() != DatabaseSender::State::kOver) {
      return sender.committed(batch);
    }
    remove_sender(name);
  }
  if (!wants(name)) return;
  add_sender({.name = name, .id = batch->id, .position = batch->after, .commit = batch->commit}, nullptr);
}

void PrimarySession::want_sync(const std::string& name, TxId through) {
  auto found = senders_.find(name);
  if (phase_ == Phase::kStreaming && found != senders_.end()) found->second->want_sync(through);
}

void PrimarySession::permissions_changed(const std::string& name) {
  auto found = senders_.find(name);
  if (phase_ == Phase::kStreaming && found != senders_.end()) found->second->send_permissions();
}

bool PrimarySession::has_room(size_t bytes) const {
  return stream_->queued_bytes() + bytes <= options_.queue_bytes_max;
}

uint32_t PrimarySession::take_stream_id(DatabaseSender& sender) {
  by_stream_id_[next_stream_id_] = &sender;
  return next_stream_id_++;
}

void PrimarySession::give_back_stream_id(uint32_t stream_id) { by_stream_id_.erase(stream_id); }

void PrimarySession::want_turn(DatabaseSender& sender) {
  if (sender.waits_for_turn) return;
  sender.waits_for_turn = true;
  waiting_for_turn_.push_back(&sender);
  stream_->at_turn_end();
}

void PrimarySession::turn_done() {
  CHECK(!running_turns_);  // a source answered from within the call
  --turns_;
  stream_->at_turn_end();
}

// First come, first served, one step each: no database keeps the others waiting. Stops when the
// queue is full; on_drained comes back here.
void PrimarySession::run_turns() {
  running_turns_ = true;
  while (phase_ == Phase::kStreaming && turns_ < kTurnsMax && !waiting_for_turn_.empty() && has_room(0)) {
    DatabaseSender* sender = waiting_for_turn_.front();
    waiting_for_turn_.pop_front();
    sender->waits_for_turn = false;
    ++turns_;
    sender->take_turn();
  }
  running_turns_ = false;
}

// ---- time
// -------------------------------------------------------------------------------------------

void PrimarySession::tick(int64_t now_ms) {
  if (phase_ == Phase::kEnded) return;
  now_ms_ = now_ms;
  watch_.tick(now_ms, stream_->bytes_read(), options_.times);
  if (waiting_ && watch_.age_ms() >= options_.times.hello_deadline_ms / 2) {
    return refuse(RefuseCode::kStarting, "it has the lease, and is catching up", "");
  }
  if (phase_ != Phase::kStreaming && watch_.age_ms() >= options_.times.hello_deadline_ms) {
    return end(Error(ErrorCode::kTimedOut, "the replica did not introduce itself in time"));
  }
  if (watch_.silence_ms() >= options_.times.dead_peer_ms) {
    return end(Error(ErrorCode::kTimedOut,
                     "nothing heard from the replica for " + std::to_string(watch_.silence_ms()) + " ms"));
  }
  if (phase_ == Phase::kStreaming && now_ms - heartbeat_ms_ >= options_.times.heartbeat_ms) {
    heartbeat();
  }
}

bool PrimarySession::heartbeat() {
  heartbeat_ms_ = now_ms_;
  std::vector<std::string> over;
  for (DatabaseSender* sender : std::vector<DatabaseSender*>(restless_.begin(), restless_.end())) {
    sender->tick();
    if (sender->state() == DatabaseSender::State::kOver) over.push_back(sender->name());
  }
  for (const std::string& name : over) remove_sender(name);
  // A replica that is behind needs it to know how far. One that takes nothing must not lengthen the queue for ever.
  if (stream_->queued_bytes() > 2 * options_.queue_bytes_max) return false;
  wire::Heartbeat beat{.wall_ms = clock_.wall_ms(), .databases = {}, .not_begun = 0};
  for (DatabaseSender* sender : restless_) beat.not_begun += sender->is_to_begin();
  for (auto it = restless_.begin(); it != restless_.end();) {
    DatabaseSender& sender = **it;
    it = sender.is_at_rest() ? restless_.erase(it) : std::next(it);
    if (sender.stream_id() == 0 || !sender.take_changed()) continue;
    const Position& p = sender.latest();
    beat.databases.push_back(
        {.stream_id = sender.stream_id(), .position = p, .commit = sender.commit(), .left_bytes = sender.left_bytes()});
    if (beat.databases.size() < wire::kHeartbeatEntriesMax) continue;
    send(beat);
    beat.databases.clear();
  }
  beat.replicas = std::exchange(replicas_, std::nullopt);
  send(beat);
  return true;
}

bool PrimarySession::has_sent_all() const {
  if (phase_ != Phase::kStreaming) return false;
  return std::all_of(senders_.begin(), senders_.end(),
                     [](const auto& sender) { return sender.second->has_sent_all(); });
}

bool PrimarySession::is_sending_log() const {
  return phase_ == Phase::kStreaming && std::any_of(senders_.begin(), senders_.end(),
                                                    [](const auto& sender) { return sender.second->is_sending_log(); });
}

void PrimarySession::goodbye(wire::GoodbyeReason reason, const std::string& text, const std::string& new_primary_url) {
  if (phase_ == Phase::kEnded) return;
  // By a last heartbeat the replica knows whether it has everything. Where it may lack something, it must not take the
  // end for an orderly one.
  const bool has_all = has_sent_all() && heartbeat();
  const bool may_lack = reason == wire::GoodbyeReason::kStopping && !has_all;
  send(wire::Goodbye{
      .reason = may_lack ? wire::GoodbyeReason::kOther : reason, .text = text, .new_primary_url = new_primary_url});
  stream_->finish();
  end(reason == wire::GoodbyeReason::kFailed ? Status(Error(ErrorCode::kCorrupt, text)) : Status());
}

// The senders stay until the session goes: one of them may be on the call stack.
void PrimarySession::end(const Status& why) {
  if (phase_ == Phase::kEnded) return;
  bool had_joined = phase_ == Phase::kStreaming;
  phase_ = Phase::kEnded;
  if (stream_->is_open()) stream_->close();  // unless it is sending our last words
  if (had_joined) {
    const bool held = watch_.age_ms() >= options_.times.dead_peer_ms;
    if (held) repeats().over(host_of_peer(stream_->peer()));
    line(why.ok() ? LogLevel::kInfo : LogLevel::kWarning, "replica gone", "gone " + hex16(replica_.node.value))
        .kv("host", replica_.hostname)
        .kv("why", why.ok() ? "it or this node said goodbye" : why.error().message());
  } else if (!why.ok()) {
    line(LogLevel::kWarning, "connection ended before it was a replica's", "ended").error(why.error());
  }
  if (had_joined) source_.replica_left(replica_, why);
  owner_.ended(*this);
}

ReplicaStatus PrimarySession::status() const {
  ReplicaStatus out{.replica = replica_,
                    .address = stream_->peer(),
                    .connected_wall_ms = connected_wall_ms_,
                    .bytes_sent = stream_->bytes_written(),
                    .queued_bytes = stream_->queued_bytes(),
                    .databases = {}};
  for (const auto& [name, s] : senders_) {
    out.databases.push_back({.name = name,
                             .state = s->state_name(),
                             .trouble = s->trouble(),
                             .sent = s->sent(),
                             .latest = s->latest(),
                             .received = s->received(),
                             .durable = s->durable()});
  }
  std::sort(out.databases.begin(), out.databases.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  return out;
}

}  // namespace litefs
