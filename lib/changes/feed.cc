#include "changes/feed.h"

#include <algorithm>
#include <utility>

#include "changes/event_lines.h"
#include "node/admin/export_stream.h"
#include "sql/sqlite_connection.h"

namespace litefs::changes {
namespace {

// A key for History::hold(), below those of exports.
constexpr uint64_t kFeedHold = (uint64_t{1} << 63) - 1;
// After so long, clients get what is decoded, and other feeds get the thread.
constexpr std::chrono::milliseconds kTurnMax{20};
// A save costs four syncs, which compete with those of commits.
constexpr std::chrono::milliseconds kSaveEvery{5000};
constexpr std::chrono::milliseconds kRoomLookEvery{100};
constexpr std::chrono::milliseconds kIdleTurnEvery{60'000};
// The pause after work that will fail again is so many times as long as that work.
constexpr int kPauseForWork = 10;
// A new database with a longer log is probably an old one that was copied in. Its rows are no news.
constexpr uint64_t kNewLogBytesMax = 16u << 20;

}  // namespace

Feed::Feed(Node& node, const Settings& settings)
    : node_(node),
      name_(settings.name),
      is_new_(settings.is_new),
      snapshot_workers_(settings.snapshot_workers),
      backup_worker_(settings.backup_worker),
      warnings_(settings.warnings),
      directory_(node.environment(), node.options().data_dir, name_),
      board_(settings.signals) {}

Runtime::TimePoint Feed::turn(PageCodec& codec) {
  const Runtime::TimePoint began = runtime_.now();
  if (began < retry_at_) {
    if (transcriber_) static_cast<void>(give_room().ok());  // the failure that is shown stays
    return retry_at_;
  }
  const Result<bool> advanced = follow(codec);
  Status done = advanced.ok() ? Status() : advanced.error();
  if (transcriber_ && transcriber_->is_broken()) forget();
  if (const Status given = transcriber_ ? give_room() : Status(); done.ok()) done = given;
  if (const Status maintained = transcriber_ ? maintain() : Status(); done.ok()) done = maintained;
  const bool awaits_gate = goal_ && !goal_->confirmation->is_done;
  if (!done.ok()) {
    fail(done.error(), began);
  } else if (transcriber_ && advanced.value()) {
    view_.state = FeedStatus::State::kFollowing;
    view_.detail.clear();
    backoff_.reset();
    database_->history().hold(kFeedHold, transcriber_->shadow().position().txid);
  }
  board_.show(view_);
  if (!done.ok()) return retry_at_;
  if (!awaits_gate && (goal_ || !transcriber_)) return runtime_.now();
  if (transcriber_ && !transcriber_->is_saved() && !transcriber_->shadow().is_pinned()) return maintain_at_;
  close_files();
  return runtime_.now() + std::min(kIdleTurnEvery, std::chrono::milliseconds(options_.retention_ms));
}

void Feed::fail(const Error& error, Runtime::TimePoint began) {
  const bool stops = is_undecodable(error);
  if (stops && view_.state != FeedStatus::State::kStopped)
    node_.environment().log.error("the feed of changed rows has stopped").kv("database", name_).error(error);
  view_.state = stops ? FeedStatus::State::kStopped : FeedStatus::State::kPaused;
  view_.detail = error.message();
  // A copy that was not taken only takes room.
  if (goal_ && goal_->copy && transcriber_ && transcriber_->is_saved())
    static_cast<void>(transcriber_->shadow().remove_others().ok());
  goal_.reset();
  close_files();
  retry_at_ = runtime_.now() + backoff_.next();
  if (stops || error.code() == ErrorCode::kNoSpace) retry_at_ += kPauseForWork * (runtime_.now() - began);
  if (database_) database_->history().release(kFeedHold);
}

// False: the goal is not confirmed yet, or has become a copy.
Result<bool> Feed::follow(PageCodec& codec) {
  TRY(check_readable());
  // In another term, other records may have the TXIDs that were confirmed.
  if (goal_ && goal_->stamp.terms != node_.outputs().stamp().terms) goal_.reset();
  const bool had_goal = goal_.has_value();
  if (!had_goal && !transcriber_) TRY(resume());
  if (!had_goal) TRY(choose_goal());
  if (!goal_->confirmation->is_done) return false;
  if (const Status& outcome = goal_->confirmation->outcome; !outcome.ok())
    return Error(ErrorCode::kBusy, "the last commits are not confirmed: " + outcome.error().message());
  if (goal_->copy) {
    TRY(take_copy());
  } else if (!transcriber_ || transcriber_->shadow().is_damaged() || !TRY(decode_records(codec))) {
    TRY(choose_copy());
    return false;
  }
  TRY(transcriber_->log().flush());
  if (transcriber_->position() != goal_->position) return true;
  if (view_.answered != goal_->asked) TRY(review_tables());
  view_.answered = goal_->asked;
  goal_.reset();
  board_.show(view_);                          // before a save, which takes time
  if (had_goal) board_.signals().wake_feed();  // for the commits and requests that have come meanwhile
  return true;
}

Status Feed::check_readable() {
  if (!database_) database_ = node_.store().find(name_);
  if (!database_ || node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  const DatabaseInfo info = database_->info();
  if (info.state != DatabaseState::kReady)
    return Error(ErrorCode::kBusy, std::string("the database is ") + database_state_name(info.state));
  if (info.diverged) return Error(ErrorCode::kBusy, "the database differs from the primary's");
  return ExportSource::check_shown(*database_);
}

// Leaves no transcriber if the feed has to begin with a copy.
Status Feed::resume() {
  if (!TRY(sqlite_takes_threads()))
    return Error(ErrorCode::kUnsupported, "the application's SQLite is single-threaded");
  TRY(directory_.create());
  if (const std::optional<FeedState> state = TRY(load_feed_state(directory_))) {
    database_->history().hold(kFeedHold, state->former.txid);
    return open(*state, TRY(ShadowFile::recover(directory_, *state, database_->history())));
  }
  if (!is_new_ || database_->info().log_bytes > kNewLogBytesMax) return {};
  const std::optional<Position> oldest = TRY(database_->history().oldest());
  return oldest && oldest->txid == TxId() ? begin_with(std::make_shared<ShadowFile>(directory_, 0)) : Status();
}

Status Feed::begin_with(const std::shared_ptr<ShadowFile>& shadow) {
  const FeedState state{.position = shadow->position(),
                        .former = shadow->position(),
                        .time_ms = directory_.wall_ms(),
                        .page_size = shadow->pages().page_size,
                        .size_pages = shadow->pages().size_pages,
                        .shadow_number = shadow->number(),
                        .tables = TableChoice::of(options_)};
  TRY(store_feed_state(directory_, state));
  TRY(shadow->remove_others());
  return open(state, shadow);
}

Status Feed::open(const FeedState& state, const std::shared_ptr<ShadowFile>& shadow) {
  view_.log = TRY(RowLog::open(directory_, options_, state));
  transcriber_.emplace(directory_, options_, state, shadow, view_.log);
  is_new_ = false;
  return {};
}

// The next turn begins with what is stored.
void Feed::forget() {
  transcriber_.reset();
  goal_.reset();
  cursor_.reset();
  view_.log.reset();
}

Status Feed::choose_goal() {
  Goal goal{board_.asked(), node_.outputs().stamp()};
  if (goal.asked != view_.answered) {
    if (FrontEnd* const front_end = node_.front_end()) front_end->catch_up();
    TRY(database_->update_position());
  }
  goal.position = database_->position();
  confirm(std::move(goal));
  return {};
}

Status Feed::choose_copy() {
  cursor_.reset();
  const DatabaseInfo info = database_->info();
  TRY(directory_.check_room(uint64_t{info.page_size} * info.size_pages));
  if (view_.state != FeedStatus::State::kStopped) {
    view_.state = FeedStatus::State::kCopying;
    view_.detail.clear();
    board_.show(view_);
  }
  // A save removes all copies but its own.
  if (transcriber_ && !transcriber_->shadow().is_pinned()) TRY(transcriber_->save());
  database_->history().hold(kFeedHold, info.position.txid);
  Goal goal{goal_->asked, node_.outputs().stamp()};
  const uint64_t number = transcriber_ ? transcriber_->shadow().number() + 1 : 1;
  goal.copy = TRY(ShadowFile::copy(directory_, number, database_, runtime_));
  goal.position = goal.copy->position();
  // A replica that has not received the database yet must not report it as deleted.
  if (transcriber_ && goal.position == Position()) return Error(ErrorCode::kBusy, "the database has not arrived yet");
  confirm(std::move(goal));
  return {};
}

void Feed::confirm(Goal goal) {
  goal_ = std::move(goal);
  const Durability& wanted = node_.options().durability.wanted_of(name_);
  const bool is_shown = transcriber_ && transcriber_->position() == goal_->position;
  if (is_shown || (!wanted.waits() && !wanted.in_backup) || node_.outputs().stayed_replica(goal_->stamp)) {
    goal_->confirmation->is_done = true;
    return;
  }
  const auto done = [confirmation = goal_->confirmation, wake = board_.signals().wake_feed](const Status& outcome) {
    confirmation->outcome = outcome;
    confirmation->is_done = true;
    wake();
  };
  node_.outputs().wait(goal_->stamp, done, {.name = name_});
}

// False: the change log does not lead to the goal.
Result<bool> Feed::decode_records(PageCodec& codec) {
  const Runtime::TimePoint until = runtime_.now() + kTurnMax;
  while (transcriber_->position() != goal_->position) {
    if (transcriber_->position().txid >= goal_->position.txid || !TRY(next_record())) return false;
    if (cursor_->info().position.txid > goal_->position.txid) return false;
    std::optional<FeedTransaction> taken = TRY(transcriber_->take_record(cursor_->record(), codec));
    if (!taken) return false;
    board_.add_recent(std::move(*taken));
    if (runtime_.now() >= until) break;
  }
  return true;
}

// A cursor ends when the log is cut or opened anew, so only a new one can tell that the log lacks the record.
Result<bool> Feed::next_record() {
  if (const Result<bool> moved = cursor_ ? cursor_->next() : false; moved.ok() && moved.value()) return true;
  Result<bool> moved = [this]() -> Result<bool> {
    cursor_ = TRY(database_->history().read_after(transcriber_->position()));
    return cursor_->next();
  }();
  if (!moved.ok() && (moved.error().code() == ErrorCode::kNotFound || moved.error().code() == ErrorCode::kCorrupt))
    return false;
  return moved;
}

Status Feed::take_copy() {
  if (!transcriber_) return begin_with(goal_->copy);
  if (transcriber_->shadow().is_damaged())
    node_.environment().log.warning("a feed's copy was damaged, and is replaced").kv("database", name_);
  if (std::optional<FeedTransaction> gap = TRY(transcriber_->take_copy(goal_->copy)))
    board_.add_recent(std::move(*gap));
  maintain_at_ = {};  // which frees the old copy's room
  return {};
}

// Only for a client or after a commit, so that idle databases cost nothing.
Status Feed::review_tables() {
  const Result<std::shared_ptr<const rows::Schema>> schema = transcriber_->schema();
  if (!schema.ok()) return is_undecodable(schema.error()) ? Status() : schema.error();
  if (schema.value() != view_.schema) warnings_.review(name_, view_.schema.get(), *schema.value());
  view_.schema = schema.value();
  return {};
}

// The applications come first. If they need the room that was spared, the old events go, and then all else.
Status Feed::give_room() {
  if (runtime_.now() < room_at_) return {};
  room_at_ = runtime_.now() + kRoomLookEvery;
  // An operator may have removed the files.
  if (TRY(directory_.files().exists(directory_.path(FeedDirectory::kStateFile)))) {
    Status trimmed = transcriber_->log().trim(TRY(directory_.room()));
    if (const FeedDirectory::Room room = TRY(directory_.room()); room.free_bytes >= room.spared_bytes() / 2)
      return trimmed;
    node_.environment().log.warning("the disk is nearly full, so a feed's files are removed").kv("database", name_);
    TRY(directory_.remove_files());
  }
  forget();
  return {};
}

// Also after a failure, so that clients get all that came before it.
Status Feed::maintain() {
  const bool is_due = runtime_.now() >= maintain_at_ || transcriber_->has_much_unsaved() || board_.wants_snapshots();
  if (!is_due || transcriber_->shadow().is_pinned()) return transcriber_->log().flush();
  TRY(transcriber_->save());
  maintain_at_ = runtime_.now() + kSaveEvery;
  view_.shadow_bytes = transcriber_->shadow().size_bytes();
  if (transcriber_->has_decoded()) TRY(review_tables());
  return start_snapshots();
}

// Snapshots read the shadow's file. Meanwhile the feed goes on in its overlay.
Status Feed::start_snapshots() {
  if (!board_.wants_snapshots() || transcriber_->shadow().is_damaged()) return {};
  const rows::Pages pinned = TRY(transcriber_->shadow().pin());
  for (const std::weak_ptr<RowSnapshot>& wanted : board_.take_snapshots()) {
    const std::shared_ptr<RowSnapshot> asked = wanted.lock();
    WorkerPool& workers = asked && asked->since ? backup_worker_ : snapshot_workers_;
    workers.post([this, wanted, pages = pinned, head = transcriber_->log().head()]() mutable {
      if (const std::shared_ptr<RowSnapshot> snapshot = wanted.lock()) {
        snapshot->outcome = [&]() -> Status {
          snapshot->rows = TRY(own_events_.write(snapshot, pages, head));
          return {};
        }();
        snapshot->next_bytes = head.offset_bytes;
        snapshot->is_done = true;
      }
      pages = {};
      board_.signals().wake_readers();
      board_.signals().wake_feed();
    });
  }
  return {};
}

void Feed::close_files() {
  if (!goal_) cursor_.reset();  // far behind the log's end, a new one is costly
  if (!transcriber_) return;
  transcriber_->shadow().close();
  transcriber_->log().close();
}

// A save only spares the next start some work.
void Feed::stop(bool saves) {
  directory_.set_cancelled(false);
  if (saves && transcriber_ && !transcriber_->has_much_unsaved()) static_cast<void>(transcriber_->save().ok());
  forget();
  database_.reset();
}

FeedStatus Feed::status() {
  const FeedBoard::View view = board_.view();
  FeedStatus status{name_, view.state, view.detail};
  if (view.log) {
    status.position = view.log->head().position;
    status.stored_bytes = view.shadow_bytes + view.log->size_bytes();
  }
  const std::shared_ptr<Database> database = node_.store().find(name_);
  const uint64_t txid = database ? database->position().txid.value : 0;
  status.lag_transactions = txid - std::min(txid, status.position.txid.value);
  return status;
}

}  // namespace litefs::changes
