#include "repl/replica_session.h"

#include <algorithm>

namespace litefs {

using wire::FrameType;

namespace {

Error protocol_error(const std::string& what) { return Error(ErrorCode::kCorrupt, "the primary sent " + what); }

Error too_many_databases() { return protocol_error("more than " + std::to_string(wire::kDatabasesMax) + " databases"); }

}  // namespace

wire::Hello hello_of(const NodeIdentity& self) {
  return {.kind = self.kind,
          .cluster_id = self.cluster_id,
          .node = self.node,
          .epoch = self.epoch,
          .hostname = self.hostname,
          .url = self.url,
          .is_candidate = self.is_candidate,
          .takes_replica = self.takes_replica,
          .filter = self.filter,
          .promoted = self.promoted,
          .is_read_replica = self.is_read_replica,
          .region = self.region,
          .sharing = self.sharing,
          .durability = self.durability};
}

ReplicaSession::ReplicaSession(ReplicaSink& sink, Owner& owner, Clock& clock, const Log& log, const SessionTimes& times,
                               std::unique_ptr<Stream> stream)
    : sink_(sink),
      databases_(sink.database_sink()),
      owner_(owner),
      clock_(clock),
      log_(log),
      times_(times),
      stream_(std::move(stream)) {}

template <class F>
void ReplicaSession::send(const F& frame) {
  scratch_.clear();
  frame.append_to(scratch_);
  stream_->write(ByteView(scratch_));
}

void ReplicaSession::start(int64_t now_ms) {
  heartbeat_sent_ms_ = now_ms;
  watch_.start(now_ms);
  stream_->start(StreamEvents{
      .on_data = [this](ByteView data) { received(data); },
      .on_closed =
          [this](const Status& why) {
            end(why.ok() ? Status(Error(ErrorCode::kUnavailable, "the primary closed the connection")) : why);
          },
      .on_drained = nullptr,
      .on_turn_end = [this] { send_acks(); }});
  NodeIdentity self = sink_.identity();
  stream_->write(ByteView(wire::kPreface));
  send(hello_of(self));
  if (self.is_read_replica || !self.region.empty()) round_trip_.emplace();
  std::vector<wire::DatabaseHeld> held = sink_.databases();
  std::erase_if(held, [this](const wire::DatabaseHeld& d) {
    bool bad = d.name.empty() || d.name.size() > wire::kNameBytesMax;
    if (bad) log_.error("a database's name is too long to be replicated").kv("database", d.name);
    return bad;
  });
  const bool is_fed = self.sharing && self.sharing->ticket != 0;
  for (const wire::DatabaseHeld& one : held) {
    if (is_fed && one.position.checksum != Checksum()) relaying_.held.insert(one.name);
  }
  heartbeat_sent_ns_ = clock_.monotonic_ns();
  Bytes pages;
  wire::append_databases_held(held, pages);
  stream_->write(std::move(pages));
}

// ---- what the primary says
// --------------------------------------------------------------------------

void ReplicaSession::received(ByteView data) {
  reader_.feed(data);
  process();
}

void ReplicaSession::process() {
  if (processing_) return;  // resume() from inside a sink's call: the loop below goes on
  processing_ = true;
  while (phase_ != Phase::kEnded && !paused_) {
    Status handled;
    Result<std::optional<wire::Frame>> frame = reader_.next();
    if (!frame.ok()) {
      handled = frame.error();
    } else if (!frame.value()) {
      break;
    } else {
      handled = dispatch(*frame.value());
    }
    if (!handled.ok()) failed(handled.error());
    // No timer runs during a read, and one read may begin tens of thousands of databases.
    const bool is_silent = clock_.monotonic_ns() - heartbeat_sent_ns_ >= times_.dead_peer_ms * 1'000'000 / 3;
    if (phase_ == Phase::kStreaming && is_silent) send_heartbeat();
  }
  processing_ = false;
  if (phase_ == Phase::kStreaming) databases_.end_of_read();
}

Status ReplicaSession::dispatch(const wire::Frame& frame) {
  ByteView payload = frame.payload;
  if (phase_ == Phase::kWaiting) {
    switch (frame.type) {
      case FrameType::kWelcome: return on_welcome(TRY(wire::Welcome::parse(payload)));
      case FrameType::kRefuse: return on_refuse(TRY(wire::Refuse::parse(payload)));
      case FrameType::kGoodbye: return on_goodbye(TRY(wire::Goodbye::parse(payload)));
      case FrameType::kReferral: return on_referral(TRY(wire::Referral::parse(payload)));
      default: break;
    }
    return protocol_error("a frame before WELCOME");
  }
  switch (frame.type) {
    case FrameType::kLog: return on_log(TRY(wire::LogPiece::parse(payload)));
    case FrameType::kLogHeld: return on_log_held(TRY(wire::LogHeld::parse(payload)));
    case FrameType::kAhead: return on_ahead(TRY(wire::Ahead::parse(payload)));
    case FrameType::kLogSplice: return on_log_splice(TRY(wire::LogSplice::parse(payload)));
    case FrameType::kDatabase: return on_database(TRY(wire::Database::parse(payload)));
    case FrameType::kPermissions: return on_permissions(TRY(wire::DatabasePermissions::parse(payload)));
    case FrameType::kSnapshotBegin: return on_snapshot_begin(TRY(wire::SnapshotBegin::parse(payload)));
    case FrameType::kSumsWanted: return on_sums_wanted(TRY(wire::SumsWanted::parse(payload)));
    case FrameType::kSnapshotData: return on_snapshot_data(TRY(wire::SnapshotData::parse(payload)));
    case FrameType::kSnapshotEnd: return on_snapshot_end(TRY(wire::SnapshotEnd::parse(payload)));
    case FrameType::kDatabaseEnd: return on_database_end(TRY(wire::DatabaseEnd::parse(payload)));
    case FrameType::kHeartbeat: return on_heartbeat(TRY(wire::Heartbeat::parse(payload)));
    case FrameType::kGoodbye: return on_goodbye(TRY(wire::Goodbye::parse(payload)));
    case FrameType::kDatabasesHeld: return on_databases_held(TRY(wire::DatabasesHeld::parse(payload)));
    case FrameType::kCommit: return on_commit(TRY(wire::Commit::parse(payload)));
    case FrameType::kHandoff: sink_.handoff(TRY(wire::Handoff::parse(payload))); return {};
    case FrameType::kTurn: sink_.turn(TRY(wire::Turn::parse(payload))); return {};
    case FrameType::kSoftware: primary_software_ = TRY(wire::Software::parse(payload)); return {};
    case FrameType::kSourceState: relaying_.heard = TRY(wire::SourceState::parse(payload)); return {};
    case FrameType::kReferral: sink_.offered(TRY(wire::Referral::parse(payload))); return {};
    case FrameType::kPing: return on_ping(TRY(wire::Ping::parse(payload)));
    case FrameType::kRelayState:
    case FrameType::kSynced:
    case FrameType::kHello:
    case FrameType::kWelcome:
    case FrameType::kRefuse:
    case FrameType::kSums:
    case FrameType::kDatabaseRefused:
    case FrameType::kDatabaseWanted:
    case FrameType::kAck: break;
  }
  return protocol_error("a frame of type " + std::to_string(static_cast<int>(frame.type)) + " where none is expected");
}

Status ReplicaSession::on_welcome(const wire::Welcome& welcome) {
  if (welcome.cluster_id == 0) return protocol_error("WELCOME of a node without a cluster");
  NodeIdentity self = sink_.identity();
  if (self.cluster_id != 0 && welcome.cluster_id != self.cluster_id) {
    return Error(ErrorCode::kInvalid, "the node at " + stream_->peer() + " belongs to cluster " +
                                          hex16(welcome.cluster_id) + ", this node to " + hex16(self.cluster_id));
  }
  if (welcome.epoch < self.epoch) {
    return Error(ErrorCode::kDiverged, "the node at " + stream_->peer() + " is primary of epoch " +
                                           std::to_string(welcome.epoch.value) + ", but epoch " +
                                           std::to_string(self.epoch.value) + " has begun");
  }
  primary_ = welcome;
  phase_ = Phase::kStreaming;
  if (self.kind == wire::kKindReplication) send(self.software);
  owner_.welcomed();
  return sink_.session_welcomed(*this, welcome);
}

Status ReplicaSession::on_refuse(const wire::Refuse& said) {
  sink_.refused(said);
  stream_->finish();
  const bool passes = said.code == wire::RefuseCode::kStarting;
  was_refused_for_role_ = passes || said.code == wire::RefuseCode::kNotPrimary;
  end(Error(passes ? ErrorCode::kUnavailable : ErrorCode::kInvalid,
            "the node at " + stream_->peer() + " refused (" + wire::refuse_code_name(said.code) + "): " + said.text));
  return {};
}

Status ReplicaSession::on_referral(const wire::Referral& referral) {
  if (referral.ticket == 0) return protocol_error("REFERRAL without a ticket");
  relaying_.was_referred = true;
  sink_.referred(referral);
  stream_->finish();
  end({});
  return {};
}

Status ReplicaSession::on_ping(const wire::Ping& ping) {
  if (round_trip_) round_trip_->add(clock_.monotonic_ns() / 1'000'000 - ping.sent_ms);
  return {};
}

Status ReplicaSession::on_goodbye(const wire::Goodbye& said) {
  sink_.goodbye(said);
  stream_->finish();
  switch (said.reason) {
    case wire::GoodbyeReason::kFailed: end(Error(ErrorCode::kUnavailable, "the primary: " + said.text)); break;
    case wire::GoodbyeReason::kReplaced:
      // This connection lives, so the one that took its place is not this node's.
      end(Error(ErrorCode::kInvalid,
                "another node has connected with this node's id. Was its data directory copied, or its machine? Then "
                "stop one of the two, remove the file 'node' from its data directory, and start it again"));
      break;
    default: end(Status());
  }
  return {};
}

Result<ReplicaSession::Entry*> ReplicaSession::entry(uint32_t stream_id, Stage stage, const char* frame) {
  auto found = by_stream_id_.find(stream_id);
  if (found == by_stream_id_.end()) return protocol_error(std::string(frame) + " for an unknown stream id");
  if (found->second->stage != stage) {
    return protocol_error(std::string(frame) + " at the wrong stage of " + found->second->name);
  }
  return found->second.get();
}

Status ReplicaSession::on_databases_held(const wire::DatabasesHeld& page) {
  offered_.listed += page.databases.size();
  if (offered_.listed > wire::kDatabasesMax) return too_many_databases();
  return sink_.primary_has(page);
}

Status ReplicaSession::on_database(const wire::Database& database) {
  // Upwards only, so that nothing of a stream id that is over can be taken for its successor's.
  if (database.stream_id <= last_stream_id_) return protocol_error("DATABASE with a stream id used before");
  last_stream_id_ = database.stream_id;
  if (by_name_.count(database.name)) {
    return protocol_error("DATABASE for " + database.name + ", which is open already");
  }
  // A relay knows the history only since its own first copy. On its word, an older state would be kept as a lost one.
  const bool is_denied =
      database.how == wire::DatabaseHow::kUnknown || database.reason == wire::SnapshotReason::kDiverged;
  if (is_denied && relaying_.held.contains(database.name))
    return Error(ErrorCode::kUnavailable, "the relay does not know this node's position in " + database.name);
  if (database.how != wire::DatabaseHow::kUnknown) {
    if (by_name_.size() == wire::kDatabasesMax) return too_many_databases();
    auto made = std::make_unique<Entry>();
    made->stream_id = database.stream_id;
    made->name = database.name;
    made->stage = database.how == wire::DatabaseHow::kContinue ? Stage::kLog : Stage::kBeforeSnapshot;
    made->compares = database.how == wire::DatabaseHow::kDifference;
    made->received = made->durable = TxId{};
    if (made->stage == Stage::kLog) made->received = database.from.txid;
    by_name_[database.name] = made.get();
    by_stream_id_[database.stream_id] = std::move(made);
  }
  databases_.database_started(DatabaseStart{.name = database.name,
                                            .id = database.id,
                                            .how = database.how,
                                            .from = database.from,
                                            .reason = database.reason,
                                            .stream_id = database.stream_id});
  return {};
}

Status ReplicaSession::on_permissions(const wire::DatabasePermissions& said) {
  auto found = by_stream_id_.find(said.stream_id);
  if (found == by_stream_id_.end()) return protocol_error("PERMISSIONS for an unknown stream id");
  databases_.permissions(found->second->name, said.permissions);
  return {};
}

Status ReplicaSession::on_log(const wire::LogPiece& piece) {
  Entry& e = *TRY(entry(piece.stream_id, Stage::kLog, "LOG"));
  if (piece.begins != (e.record_missing == 0)) {
    return protocol_error("LOG pieces of " + e.name + " out of order");
  }
  if (piece.begins) e.record_missing = piece.record_bytes;
  if (piece.bytes.size() > e.record_missing || piece.ends != (piece.bytes.size() == e.record_missing)) {
    return protocol_error("LOG pieces of " + e.name + " that do not make up a record");
  }
  e.record_missing -= piece.bytes.size();
  if (e.refused) return {};
  databases_.log_piece(e.name, IncomingPiece{.begins = piece.begins,
                                             .ends = piece.ends,
                                             .record_bytes = piece.record_bytes,
                                             .committed = piece.committed,
                                             .commit = piece.commit,
                                             .bytes = piece.bytes});
  return {};
}

Status ReplicaSession::on_log_held(const wire::LogHeld& held) {
  Entry& e = *TRY(entry(held.stream_id, Stage::kLog, "LOG_HELD"));
  if (held.bytes >= e.record_missing) return protocol_error("LOG_HELD beyond a record of " + e.name);
  e.record_missing -= held.bytes;
  if (!e.refused) databases_.log_piece(e.name, IncomingPiece{.bytes = {}, .held_bytes = held.bytes});
  return {};
}

Status ReplicaSession::on_ahead(const wire::Ahead& ahead) {
  const Entry& e = *TRY(entry(ahead.stream_id, Stage::kLog, "AHEAD"));
  if (e.record_missing != 0) return protocol_error("AHEAD within a record of " + e.name);
  if (!e.refused) databases_.ahead(e.name, ahead);
  return {};
}

Status ReplicaSession::on_log_splice(const wire::LogSplice& splice) {
  Entry& e = *TRY(entry(splice.stream_id, Stage::kLog, "LOG_SPLICE"));
  if (splice.piece_bytes() >= e.record_missing) return protocol_error("LOG_SPLICE beyond a record of " + e.name);
  e.record_missing -= splice.piece_bytes();
  if (!e.refused) databases_.log_piece(e.name, IncomingPiece{.bytes = {}, .splice = &splice});
  return {};
}

Status ReplicaSession::on_commit(const wire::Commit& commit) {
  Entry& e = *TRY(entry(commit.stream_id, Stage::kLog, "COMMIT"));
  if (e.record_missing != 0) return protocol_error("COMMIT within a record of " + e.name);
  if (!e.refused) databases_.commit(e.name, commit);
  return {};
}

Status ReplicaSession::on_snapshot_begin(const wire::SnapshotBegin& begin) {
  Entry& e = *TRY(entry(begin.stream_id, Stage::kBeforeSnapshot, "SNAPSHOT_BEGIN"));
  e.stage = Stage::kSnapshot;
  if (e.refused) return {};
  databases_.snapshot_begin(e.name, {.start = begin.start,
                                     .estimated_bytes = begin.estimated_bytes,
                                     .page_size = begin.page_size,
                                     .size_pages = begin.size_pages,
                                     .compares = e.compares});
  return {};
}

Status ReplicaSession::on_sums_wanted(wire::SumsWanted wanted) {
  Entry& e = *TRY(entry(wanted.stream_id, Stage::kSnapshot, "SUMS_WANTED"));
  if (!e.compares) return protocol_error("SUMS_WANTED for a whole copy of " + e.name);
  if (e.question) return protocol_error("SUMS_WANTED for " + e.name + " before the last answer");
  e.question = std::move(wanted.question);
  if (!e.refused) databases_.sums_wanted(e.name, ChecksumRequest(*e.question));
  return {};
}

Status ReplicaSession::on_snapshot_data(const wire::SnapshotData& data) {
  Entry& e = *TRY(entry(data.stream_id, Stage::kSnapshot, "SNAPSHOT_DATA"));
  if (!e.refused) databases_.snapshot_piece(e.name, data.bytes);
  return {};
}

Status ReplicaSession::on_snapshot_end(const wire::SnapshotEnd& end) {
  Entry& e = *TRY(entry(end.stream_id, Stage::kSnapshot, "SNAPSHOT_END"));
  if (e.question) return protocol_error("SNAPSHOT_END for " + e.name + " before the last answer");
  e.stage = Stage::kLog;
  if (!e.refused) databases_.snapshot_end(e.name, end.consistent_at);
  return {};
}

Status ReplicaSession::on_database_end(const wire::DatabaseEnd& end) {
  auto found = by_stream_id_.find(end.stream_id);
  if (found == by_stream_id_.end()) return protocol_error("DATABASE_END for an unknown stream id");
  forget(*found->second, end.reason, end.text);
  return {};
}

void ReplicaSession::forget(Entry& e, wire::EndReason reason, const std::string& text) {
  std::string name = e.name;
  by_name_.erase(name);
  by_stream_id_.erase(e.stream_id);
  databases_.database_ended(name, reason, text);
}

Status ReplicaSession::on_heartbeat(const wire::Heartbeat& beat) {
  offered_.has_begun_all = beat.not_begun == 0;
  if (beat.replicas) sink_.other_replicas(*beat.replicas);
  for (const wire::HeartbeatEntry& named : beat.databases) {
    auto found = by_stream_id_.find(named.stream_id);
    if (found == by_stream_id_.end()) return protocol_error("HEARTBEAT with an unknown stream id");
    Entry& e = *found->second;
    e.primary = named.position;
    e.left_bytes = named.left_bytes;
    databases_.primary_position(e.name, named.position, named.commit);
    if (phase_ == Phase::kEnded) break;
  }
  return {};
}

// ---- what the sink says
// -----------------------------------------------------------------------------

void ReplicaSession::pause() {
  if (phase_ == Phase::kEnded || paused_) return;
  paused_ = true;
  stream_->pause_reading();
}

void ReplicaSession::resume() {
  if (phase_ == Phase::kEnded || !paused_) return;
  paused_ = false;
  watch_.excuse();
  process();  // what had arrived before
  if (!paused_ && phase_ != Phase::kEnded) stream_->resume_reading();
}

void ReplicaSession::applied(const std::string& name, TxId received_txid, TxId durable) {
  auto found = by_name_.find(name);
  if (found != by_name_.end()) applied(found->second->stream_id, received_txid, durable);
}

void ReplicaSession::applied(uint32_t stream_id, TxId received_txid, TxId durable) {
  auto found = by_stream_id_.find(stream_id);
  if (phase_ != Phase::kStreaming || found == by_stream_id_.end()) return;
  Entry& e = *found->second;
  CHECK(durable <= received_txid);
  e.received = std::max(e.received, received_txid);
  e.durable = std::max(e.durable, durable);
  if (e.ack_due) return;
  e.ack_due = true;
  acks_due_.push_back(e.stream_id);
  stream_->at_turn_end();
}

void ReplicaSession::answer_sums(uint32_t stream_id, std::vector<Checksum> sums) {
  auto found = by_stream_id_.find(stream_id);
  if (phase_ != Phase::kStreaming || found == by_stream_id_.end()) return;
  Entry& e = *found->second;
  CHECK(e.question.has_value());
  CHECK_EQ(sums.size(), e.question->answer_sums());
  wire::Sums answer{.stream_id = stream_id, .of_pages = e.question->of_pages, .sums = std::move(sums)};
  e.question.reset();
  send(answer);
}

void ReplicaSession::refuse_database(uint32_t stream_id, const std::string& why) {
  auto found = by_stream_id_.find(stream_id);
  if (phase_ != Phase::kStreaming || found == by_stream_id_.end() || found->second->refused) return;
  found->second->refused = true;
  send(wire::DatabaseRefused{.stream_id = stream_id, .text = why});
}

void ReplicaSession::want_database(const wire::DatabaseHeld& held) {
  if (phase_ == Phase::kStreaming) send(wire::DatabaseWanted{.held = held});
}

void ReplicaSession::tell_held(const wire::LogHeld& held) {
  if (phase_ == Phase::kStreaming) send(held);
}

void ReplicaSession::decline_ahead(uint32_t stream_id) {
  if (phase_ == Phase::kStreaming) send(wire::Ahead{.stream_id = stream_id});
}

void ReplicaSession::tell_synced(uint64_t stamp) {
  if (phase_ != Phase::kStreaming) return;
  send_acks();
  if (sink_.has_disk_trouble()) send_heartbeat();  // SYNCED would make this node a successor until the next one
  send(wire::Synced{stamp});
}

void ReplicaSession::want_handoff() {
  if (phase_ == Phase::kStreaming) send(wire::Handoff{});
}

void ReplicaSession::tell(const wire::Turn& turn) {
  if (phase_ == Phase::kStreaming) send(turn);
}

void ReplicaSession::tell(const wire::RelayState& state) {
  if (phase_ == Phase::kStreaming && std::exchange(relaying_.told, state) != state) send(state);
}

void ReplicaSession::send_acks() {
  wire::Ack ack;
  for (uint32_t stream_id : std::exchange(acks_due_, {})) {
    auto found = by_stream_id_.find(stream_id);
    if (found == by_stream_id_.end()) continue;
    Entry& e = *found->second;
    e.ack_due = false;
    ack.databases.push_back({.stream_id = stream_id, .received = e.received, .durable = e.durable});
    if (ack.databases.size() < wire::kAckEntriesMax) continue;
    send(ack);
    ack.databases.clear();
  }
  if (!ack.databases.empty()) send(ack);
}

void ReplicaSession::failed(const Error& error) {
  if (phase_ == Phase::kEnded) return;
  send(wire::Goodbye{.reason = wire::GoodbyeReason::kFailed, .text = error.message(), .new_primary_url = ""});
  stream_->finish();
  end(error);
}

void ReplicaSession::goodbye(wire::GoodbyeReason reason, const std::string& text) {
  if (phase_ == Phase::kEnded) return;
  send(wire::Goodbye{.reason = reason, .text = text, .new_primary_url = ""});
  stream_->finish();
  end({});
}

// ---- time
// -------------------------------------------------------------------------------------------

void ReplicaSession::tick(int64_t now_ms) {
  if (phase_ == Phase::kEnded) return;
  watch_.tick(now_ms, stream_->bytes_read(), times_);
  if (paused_) watch_.excuse();
  if (phase_ == Phase::kWaiting && watch_.age_ms() >= times_.hello_deadline_ms) {
    return end(Error(ErrorCode::kTimedOut, "the node at " + address() + " did not answer in time"));
  }
  if (watch_.silence_ms() >= times_.dead_peer_ms) {
    return end(Error(ErrorCode::kTimedOut,
                     "nothing heard from the primary for " + std::to_string(watch_.silence_ms()) + " ms"));
  }
  if (phase_ == Phase::kStreaming && now_ms - heartbeat_sent_ms_ >= times_.heartbeat_ms) {
    heartbeat_sent_ms_ = now_ms;
    send_heartbeat();
  }
}

void ReplicaSession::send_heartbeat() {
  heartbeat_sent_ns_ = clock_.monotonic_ns();
  send(wire::Heartbeat{.wall_ms = clock_.wall_ms(), .databases = {}, .has_disk_trouble = sink_.has_disk_trouble()});
  if (round_trip_ && round_trip_->take_ping()) send(wire::Ping{heartbeat_sent_ns_ / 1'000'000});
}

std::optional<ReplicaLag> ReplicaSession::lag(const std::string& name) const {
  auto found = by_name_.find(name);
  if (found == by_name_.end()) return std::nullopt;
  const Entry& e = *found->second;
  if (!e.primary) return std::nullopt;
  ReplicaLag out{.primary = *e.primary, .received = e.received};
  if (e.primary->txid > e.received) out.transactions = e.primary->txid.value - e.received.value;
  if (out.transactions > 0) out.bytes = e.left_bytes;
  return out;
}

void ReplicaSession::end(const Status& why) {
  if (phase_ == Phase::kEnded) return;
  bool was_welcomed = phase_ == Phase::kStreaming;
  phase_ = Phase::kEnded;
  if (stream_->is_open()) stream_->close();
  if (was_welcomed) {
    while (!by_stream_id_.empty()) forget(*by_stream_id_.begin()->second, wire::EndReason::kOther, "");
    sink_.session_ended(why);
  }
  owner_.ended(why);
}

}  // namespace litefs
