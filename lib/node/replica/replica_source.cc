// ReplicaRole: whom it follows, and when it has caught up with that node.
#include "node/replica/replica_role.h"

namespace litefs {
namespace {

// How long one URL is asked for the primary, before another one is.
constexpr int64_t kOneUrlMaxMs = 5000;
constexpr int64_t kRedirectPauseMs = 1000;

}  // namespace

Status note_synced(Store& store, NodeFile& node, Epoch epoch) {
  if (node.epochs().synced >= epoch) return {};
  for (const std::shared_ptr<Database>& database : store.open_ones()) {
    if (database->state() == DatabaseState::kReady && !database->is_resting()) TRY(database->records().sync());
  }
  return node.raise_synced(epoch);
}

void ReplicaRole::follow(const std::string& primary_url) {
  if (stopping_) return;
  if (!fetched_.empty()) leave();
  options_.primary_url = primary_url;
  stopped_at_.reset();  // of another one
  search_.is_over = false;
  search_.answered_ms = threads_.loop.now_ms();
  connector_->follow(primary_url);
}

void ReplicaRole::fetch(const std::string& url, const std::set<std::string>& names) {
  leave();
  fetched_ = names;
  search_.is_over = false;
  moved_ms_ = threads_.loop.now_ms();
  connector_->follow(url);
}

void ReplicaRole::want_handoff() {
  if (session_) session_->want_handoff();
}

void ReplicaRole::forget_primary() {
  first_sync_.set_ready();
  primary_.reset();
  stopped_at_.reset();
  had_all_ms_.reset();
  options_.primary_url.clear();
}

void ReplicaRole::look_whether_caught_up() {
  if (!session_ || !catch_up_.take_done()) return;
  options_.changed();
  if (!fetched_.empty()) return;
  // The stored epoch speaks for every database: by it an old state would come before a newer one (survey.h).
  if (!options_.is_elected || !options_.self.filter.takes_all() || catch_up_.has_skipped())
    return session_->tell_synced();
  threads_.workers.post([this, epoch = primary_->epoch, session = session_number_] {
    threads_.loop.post([this, session, noted = note_synced(store_, node_, epoch)] {
      if (!session_ || session != session_number_) return;
      noted.ok() ? session_->tell_synced() : session_->failed(noted.error());
    });
  });
}

void ReplicaRole::stop() {
  stopping_ = true;
  leave();
}

void ReplicaRole::redirect(const std::string& url) {
  if (options_.is_elected || options_.self.takes_replica || !fetched_.empty()) return;
  const int64_t now_ms = threads_.loop.now_ms();
  // Two nodes may each take the other for the primary.
  if (url.empty() || now_ms - search_.redirected_ms < kRedirectPauseMs) return;
  search_.redirected_ms = search_.answered_ms = now_ms;
  threads_.loop.post([this, url, asked = options_.primary_url] {
    if (!search_.is_over && !session_ && fetched_.empty() && options_.primary_url == asked) connector_->follow(url);
  });
}

// The node that is asked may follow another primary itself. (The connector writes of the refusal.)
void ReplicaRole::refused(const wire::Refuse& refuse) {
  if (refuse.code == wire::RefuseCode::kNotPrimary) return redirect(refuse.primary_url);
  stopped_at_.reset();  // the primary has been started again
}

// The primary's last heartbeat has just come.
void ReplicaRole::goodbye(const wire::Goodbye& goodbye) {
  if (goodbye.reason == wire::GoodbyeReason::kHandoff) return redirect(goodbye.new_primary_url);
  if (goodbye.reason != wire::GoodbyeReason::kStopping || !is_accepted_ || !session_->has_begun_all()) return;
  stopped_at_.emplace();
  for (const auto& [name, incoming] : incoming_) {
    if (!incoming.is_expected) continue;
    const std::optional<ReplicaLag> lag = this->lag(name);
    if (!lag) return stopped_at_.reset();
    stopped_at_->emplace(name, lag->primary);
  }
}

// Neither of the two that may be the primary is asked for ever where the other may be it by now.
void ReplicaRole::tick() {
  first_sync_.tick(options_.primary_url, session_ ? "" : connector_->status().last_error, is_refused());
  const int64_t now_ms = threads_.loop.now_ms();
  if (session_ || search_.is_over || !fetched_.empty()) search_.answered_ms = now_ms;
  if (now_ms - search_.answered_ms < kOneUrlMaxMs) return;
  search_.answered_ms = now_ms;
  const std::string asked = connector_->status().primary;
  const bool other = asked == options_.primary_url && !options_.configured_url.empty();
  const std::string& next = other ? options_.configured_url : options_.primary_url;
  if (next != asked) connector_->follow(next);
}

void ReplicaRole::leave() {
  search_.is_over = true;
  connector_->follow("");
  fetched_.clear();
  for (auto& [name, incoming] : incoming_) incoming.trouble.retry.reset();
}

}  // namespace litefs
