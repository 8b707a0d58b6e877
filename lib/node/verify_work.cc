#include "node/verify_work.h"

#include <algorithm>
#include <utility>

#include "base/json_writer.h"
#include "db/lifecycle/lifecycle.h"

namespace litefs {
namespace {

constexpr uint64_t kVerifyStepBytes = 16U << 20;
// After so many calls that had to wait, the program is told that the verification still goes on.
constexpr int kBusyCallsPerLine = 25;

Bytes bytes_of_line(const std::string& line) { return Bytes(line.begin(), line.end()); }

}  // namespace

Status WakingVerifier::step(uint64_t bytes_max) {
  if (database_->is_resting()) {
    was_resting_ = true;
    catalog_.wake_database(database_, [](const Status&) {});
  }
  Status checked = pages_.step(bytes_max);
  if (pages_.is_done() && was_resting_ && pages_.damage().text().empty()) database_->lifecycle().rest();
  return checked;
}

Result<Bytes> VerifyWork::next() {
  if (!std::exchange(has_begun_, true)) {
    TRY(begin());
    return bytes_of_line(progress());
  }
  if (!verifier_) {
    if (left_.empty()) return bytes_of_line(std::exchange(has_ended_, true) ? "" : "{\"end\":true}\n");
    verifier_.emplace(catalog_, std::move(left_.back()));
    left_.pop_back();
  }
  const Status checked = verifier_->step(kVerifyStepBytes);
  const bool is_busy = !checked.ok() && checked.error().code() == ErrorCode::kBusy;
  if (is_busy && ++busy_calls_ % kBusyCallsPerLine != 0) return checked.error();
  if (is_busy || (checked.ok() && !verifier_->pages().is_done())) return bytes_of_line(progress());
  const std::string line = result(checked);
  done_bytes_ += verifier_->pages().checked_bytes();
  verifier_.reset();
  return bytes_of_line(line + progress());
}

Status VerifyWork::begin() {
  for (const std::shared_ptr<Database>& database : store_.all()) {
    const DatabaseInfo info = database->info();
    const bool is_there =
        info.size_pages != 0 || info.state == DatabaseState::kStopped || info.state == DatabaseState::kLoading;
    if (!is_there || (!name_.empty() && info.name != name_)) continue;
    left_.push_back(database);
    total_bytes_ += uint64_t{info.size_pages} * info.page_size;
  }
  if (left_.empty() && !name_.empty()) return Error(ErrorCode::kNotFound, "there is no database '" + name_ + "'");
  std::sort(left_.begin(), left_.end(), [](const auto& a, const auto& b) { return a->name() > b->name(); });
  return {};
}

std::string VerifyWork::progress() {
  const uint64_t bytes = done_bytes_ + (verifier_ ? verifier_->pages().checked_bytes() : 0);
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object().key("bytes").value(bytes).key("total_bytes").value(std::max(bytes, total_bytes_));
  return json.end_object().take();
}

std::string VerifyWork::result(const Status& checked) {
  Database& database = verifier_->database();
  const Damage& damage = verifier_->pages().damage();
  const std::string text = damage.text();
  if (!checked.ok() && !text.empty()) database.pages().set_damage(text);
  const std::optional<ForeignWrites::OutsideChange> change = database.foreign_writes().report_outside_change();
  const bool is_ok = checked.ok() && text.empty() && !(change && change->is_new);
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object().key("name").value(database.name()).key("ok").value(is_ok);
  json.key("changed_outside_after").value(change ? position_text(change->before) : std::string());
  json.key("role").value(database.is_replica() ? "replica" : "primary");
  json.key("position").value(position_text(database.position()));
  json.key("checked_bytes").value(verifier_->pages().checked_bytes());
  json.key("damage").value(text).key("damaged_page_count").value(damage.count).key("damaged_pages").begin_array();
  for (const Pgno pgno : damage.pages) json.value(pgno);
  json.end_array().key("error").value(checked.ok() ? std::string() : checked.error().message());
  return json.end_object().take();
}

}  // namespace litefs
