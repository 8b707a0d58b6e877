#include "changes/transcriber.h"

#include <utility>

#include "changes/event_lines.h"
#include "db/capture/page_reader.h"

namespace litefs::changes {

Transcriber::Transcriber(FeedDirectory& directory, const ChangesOptions& options, const FeedState& state,
                         std::shared_ptr<ShadowFile> shadow, std::shared_ptr<RowLog> log)
    : directory_(directory),
      tables_(TableChoice::of(options)),
      state_(state),
      saved_(state),
      shadow_(std::move(shadow)),
      log_(std::move(log)) {
  unsaved_.reset(shadow_->pages());
}

rows::PageOverlay::Scratch Transcriber::scratch() const {
  return {std::bind_front(&FeedDirectory::open_scratch, &directory_),
          std::bind_front(&FeedDirectory::write, &directory_)};
}

Result<std::optional<FeedTransaction>> Transcriber::take_record(RecordSource& source, PageCodec& codec) {
  FeedTransaction transaction;
  next_.reset(unsaved_.pages());
  Status done = [&]() -> Status {
    RecordReader record = TRY(RecordReader::open(source));
    TRY(record.verify());
    const RecordHeader& header = record.header();
    transaction = {{header.epoch, header.txid_last, record.after()}, header.wall_ms, rows::may_merge_commits(header)};
    return next_.apply(record, codec);
  }();
  const bool fits = done.ok() || done.error().code() != ErrorCode::kCorrupt;
  if (done.ok()) done = write(next_.change(), transaction);
  if (done.ok()) {
    done = unsaved_.absorb(next_);
    is_broken_ = !done.ok();
  }
  next_.reset({});
  if (!fits) return std::optional<FeedTransaction>();
  TRY(done);
  return std::optional(std::move(transaction));
}

Result<std::optional<FeedTransaction>> Transcriber::take_copy(std::shared_ptr<ShadowFile> copy) {
  std::optional<FeedTransaction> gap;
  if (!is_same_state(copy->position(), position())) {
    gap = {copy->position(), directory_.wall_ms(), true};
    std::vector<Pgno> changed = shadow_->pages_unlike(*copy);
    changed.insert(changed.end(), unsaved_.changed().begin(), unsaved_.changed().end());
    TRY(write({unsaved_.pages(), copy->pages(), changed}, *gap));
  }
  shadow_ = std::move(copy);
  state_.position = shadow_->position();
  unsaved_.reset(shadow_->pages());
  return gap;
}

Status Transcriber::write(const rows::PageChange& change, FeedTransaction& transaction) {
  transaction.is_failover = follows_failover(position(), transaction.position);
  if (const Status decoded = decode(change, transaction); !decoded.ok()) {
    decoder_.reset();
    log_->abort();
    return decoded.error().with_context("transaction " + hex16(transaction.position.txid.value));
  }
  log_->commit(transaction);
  state_.position = transaction.position;
  state_.time_ms = transaction.time_ms;
  state_.tables = tables_;
  return {};
}

Status Transcriber::decode(rows::PageChange change, FeedTransaction& transaction) {
  // If the old rows cannot be read, only all new ones make the followers right.
  transaction.is_snapshot = shadow_->is_damaged();
  if (!decoder_ && !transaction.is_snapshot) {
    Status walked = decoder_.emplace(decoder_settings(state_.tables)).decode({.after = change.before}, {});
    if (!walked.ok() && !is_undecodable(walked.error())) return walked;
    transaction.is_snapshot = !walked.ok();
  }
  if (transaction.is_snapshot) {
    change.before = {};
    decoder_.emplace(decoder_settings(tables_));
  }
  if (state_.tables != tables_) decoder_->change_settings(decoder_settings(tables_));
  TRY(log_->begin(transaction));
  return decode_lines(*decoder_, change, transaction, std::bind_front(&RowLog::add, log_.get()));
}

Result<std::shared_ptr<const rows::Schema>> Transcriber::schema() {
  if (decoder_) return decoder_->schema();
  rows::Decoder decoder({.takes = [](const rows::Schema&, const std::string&) { return false; }});
  TRY(decoder.decode({.after = unsaved_.pages()}, {}));
  return decoder.schema();
}

bool Transcriber::is_saved() const {
  return saved_.position == state_.position && saved_.shadow_number == shadow_->number();
}

Status Transcriber::save() {
  if (is_saved()) return {};
  TRY(log_->sync());
  state_.former = shadow_->position();
  state_.page_size = unsaved_.pages().page_size;
  state_.size_pages = unsaved_.pages().size_pages;
  state_.shadow_number = shadow_->number();
  state_.log_end_bytes = log_->head().offset_bytes;
  TRY(store_feed_state(directory_, state_));
  TRY(shadow_->write(unsaved_, state_.position));
  unsaved_.reset(shadow_->pages());
  return std::exchange(saved_, state_).shadow_number == state_.shadow_number ? Status() : shadow_->remove_others();
}

}  // namespace litefs::changes
