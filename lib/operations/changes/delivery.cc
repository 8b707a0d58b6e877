#include "operations/changes/delivery.h"

#include <algorithm>

#include "operations/client/temporary_directory.h"

namespace litefs::following {
namespace {

constexpr size_t kPartBytesMax = 1'000'000;  // a single event may be larger
constexpr std::chrono::seconds kIdleCursorPause{1};

}  // namespace

Status Delivery::add(std::string_view event) {
  if (!open_.empty() && open_.size() + event.size() >= kPartBytesMax) TRY(spill());
  open_.append(event) += '\n';
  ++open_events_;
  return {};
}

Status Delivery::spill() {
  if (!spilled_) {
    TemporaryDirectory directory;  // the file loses its name at once, so a kill leaves no rows behind
    spilled_ = TRY(files_->open(TRY(directory.make("changes")) + "/transaction", OpenMode::kCreateNew));
  }
  const uint64_t begin = part_ends_.empty() ? 0 : part_ends_.back();
  TRY(spilled_->write_at(begin, as_bytes(open_)));
  part_ends_.push_back(begin + open_.size());
  open_.clear();
  return {};
}

Status Delivery::send(const Batch& batch) {
  TRY(check_cursor());
  return receiver_(batch);
}

Status Delivery::send_parts() {
  size_t sent = 0;
  uint64_t begin = 0;
  for (const uint64_t end : part_ends_) {
    Bytes part(end - begin);
    TRY(spilled_->read_exactly(std::exchange(begin, end), part));
    TRY(send({{reinterpret_cast<const char*>(part.data()), part.size()}, sent, open_events_}));
    sent += static_cast<size_t>(std::count(part.begin(), part.end(), '\n'));
  }
  return send({open_, sent, open_events_});
}

Status Delivery::commit(const std::string& position) {
  const bool is_large = spilled_ != nullptr;
  if (is_large || committed_.size() + open_.size() > limit_.bytes || committed_events_ + open_events_ > limit_.events)
    TRY(flush());
  if (is_large) {
    TRY(send_parts());
  } else {
    committed_ += open_;
    committed_events_ += open_events_;
  }
  drop_open_transaction();
  unstored_position_ = position;
  return is_large ? flush() : Status();
}

void Delivery::drop_open_transaction() {
  open_.clear();
  spilled_.reset();
  part_ends_.clear();
  open_events_ = 0;
}

Status Delivery::flush() {
  if (!committed_.empty()) TRY(send({committed_, 0, committed_events_}));
  committed_events_ = 0;
  committed_.clear();
  TRY(check_cursor());
  if (cursor_ && !unstored_position_.empty()) TRY(cursor_->store(unstored_position_));
  unstored_position_.clear();
  flushed_at_ = std::chrono::steady_clock::now();
  return {};
}

Status Delivery::flush_if_due() {
  return committed_.empty() && std::chrono::steady_clock::now() < flushed_at_ + kIdleCursorPause ? Status() : flush();
}

}  // namespace litefs::following
