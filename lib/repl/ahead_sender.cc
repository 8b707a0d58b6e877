#include "repl/ahead_sender.h"

#include <algorithm>

namespace litefs {

bool AheadSender::is_wanted() const {
  const NodeIdentity& peer = context_.link.peer();
  return peer.kind == wire::kKindReplication && !peer.is_read_replica && context_.fed_epoch == Epoch();
}

DatabaseSender* AheadSender::sender_of(const Transaction& transaction) const {
  const auto found = streams_.find(transaction.stream_id);
  if (found == streams_.end()) return nullptr;
  DatabaseSender* const sender = found->second;
  const bool waits = sender->state() == DatabaseSender::State::kLive && sender->records().sent() == transaction.after;
  return waits ? sender : nullptr;
}

AheadSender::Transaction* AheadSender::find(uint32_t stream_id) {
  for (Transaction& transaction : transactions_) {
    if (transaction.stream_id == stream_id) return &transaction;
  }
  return nullptr;
}

void AheadSender::spilled(DatabaseSender& sender) {
  if (sender.state() != DatabaseSender::State::kLive) return;
  Transaction* transaction = find(sender.stream_id());
  if (!transaction) transaction = &transactions_.emplace_back();
  if (!sender_of(*transaction)) *transaction = {.stream_id = sender.stream_id(), .after = sender.records().sent()};
  transaction->quiet_ticks = 0;
  transaction->is_due = true;
  context_.link.stream().at_turn_end();
}

void AheadSender::declined(uint32_t stream_id) {
  if (Transaction* const transaction = find(stream_id)) transaction->takes_more = false;
  if (const auto found = streams_.find(stream_id); found != streams_.end()) found->second->records().forget_ahead();
}

void AheadSender::take_turn() {
  if (is_reading_) return;
  const auto next = std::find_if(transactions_.begin(), transactions_.end(), [this](const Transaction& transaction) {
    return transaction.is_due && transaction.takes_more && sender_of(transaction);
  });
  if (next == transactions_.end()) return;
  transactions_.splice(transactions_.end(), transactions_, next);
  next->is_due = false;
  is_reading_ = true;
  context_.source.read_spilled(sender_of(*next)->name(), next->after, next->frames,
                               [this, alive = std::weak_ptr<char>(alive_), asked = *next](const SpilledPages& spilled) {
                                 if (!alive.expired()) was_read(asked, spilled);
                               });
}

void AheadSender::was_read(const Transaction& asked, const SpilledPages& spilled) {
  is_reading_ = false;
  if (context_.link.is_closed()) return;
  context_.link.stream().at_turn_end();
  Transaction* const transaction = find(asked.stream_id);
  DatabaseSender* const sender = sender_of(asked);
  if (!transaction || !sender || !transaction->takes_more || spilled.frames == asked.frames) return;
  transaction->frames = spilled.frames;
  transaction->quiet_ticks = 0;
  transaction->is_due = true;
  transaction->takes_more = sender->records().send_ahead(asked.stream_id, spilled.pages);
}

void AheadSender::tick() {
  transactions_.remove_if([this](Transaction& transaction) {
    DatabaseSender* const sender = sender_of(transaction);
    if (!sender) return true;
    // Nobody tells of a writer's last few frames.
    transaction.is_due = true;
    if (++transaction.quiet_ticks <= kQuietTicksMax) return false;
    sender->records().forget_ahead();
    context_.link.send(wire::Ahead{.stream_id = transaction.stream_id});
    return true;
  });
  if (!transactions_.empty()) context_.link.stream().at_turn_end();
}

}  // namespace litefs
