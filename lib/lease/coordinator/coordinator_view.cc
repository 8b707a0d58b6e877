#include "lease/coordinator/coordinator_view.h"

#include <algorithm>

#include "json/json.h"

namespace litefs {
namespace {

Result<LeaseNote> parse_coordinator_note(const CoordinatorEntry& entry) {
  if (entry.version == 0) return LeaseNote{};
  const size_t end = entry.value.find('\n');
  if (end == std::string::npos || entry.value.size() - end - 1 > kLeaseNoteBytesMax) {
    return Error(ErrorCode::kCorrupt, "no note");
  }
  const uint64_t cluster_id = TRY(parse_hex16(entry.value.substr(0, end)));
  return LeaseNote{cluster_id, entry.value.substr(end + 1)};
}

}  // namespace

Result<CoordinatorView::Record> CoordinatorView::parse_record(const std::string& text) {
  const Json json = Json::parse(text);
  Record record;
  record.epoch.value = TRY(parse_hex16(json["epoch"].text()));
  record.node.value = TRY(parse_hex16(json["node"].text()));
  record.run = TRY(parse_hex16(json["run"].text()));
  record.ttl_ms = static_cast<int64_t>(std::min<uint64_t>(json["ttl-ms"].number(), kCoordinatorTtlMaxMs));
  if (!json["successor"].text().empty()) record.successor = NodeId{TRY(parse_hex16(json["successor"].text()))};
  if (record.epoch == Epoch{} || record.ttl_ms == 0) return Error(ErrorCode::kCorrupt, "no record");
  return record;
}

Status CoordinatorView::update(const CoordinatorEntries& entries, int64_t now_ms) {
  const Result<Record> record = entries.record.version != 0 ? parse_record(entries.record.value) : Record{};
  const Result<LeaseNote> note = parse_coordinator_note(entries.note);
  if (!record || !note) {
    return Error(ErrorCode::kCorrupt, std::string("the coordinator's lease/") + (record ? "note" : "record") +
                                          " below the lease's key is not litefs's: delete it, or take another key");
  }
  if (entries.record != record_entry_) {
    ++records_seen_;
    record_since_ms_ = now_ms - entries.record_age_ms;
  }
  record_ = record.value();
  record_entry_ = entries.record;
  lock_version_ = entries.lock.version;
  if (entries.record.version != 0) state_.epoch = record_.epoch;
  if (entries.note.version != 0) state_.note = note.value();
  if (record_.epoch >= highest_epoch_) {
    highest_epoch_ = record_.epoch;
    highest_epoch_ttl_ms_ = record_.ttl_ms;
  }
  update_holder(entries.lock.value, now_ms);
  return {};
}

void CoordinatorView::update_holder(const std::string& lock, int64_t now_ms) {
  const Json json = Json::parse(lock);
  const Result<uint64_t> node = parse_hex16(json["node"].text());
  // Another program keeps no record, and may have renewed its lock a moment ago.
  if (is_foreign_) foreign_until_ms_ = now_ms + ttl_ms_;
  is_foreign_ = !lock.empty() && !node;
  state_.holder.reset();
  if (!node) return;
  const Result<uint64_t> epoch = parse_hex16(json["epoch"].text());
  if (!epoch) return;
  highest_epoch_ = std::max(highest_epoch_, Epoch{epoch.value()});
  if (Epoch{epoch.value()} != record_.epoch) return;
  state_.holder = LeasePeer{NodeId{node.value()}, json["hostname"].text(), json["advertise-url"].text()};
}

void CoordinatorView::committed(Epoch epoch, const std::optional<LeaseNote>& note) {
  state_.epoch = epoch;
  highest_epoch_ = std::max(highest_epoch_, epoch);
  if (note) state_.note = *note;
  record_entry_.reset();
}

bool CoordinatorView::is_held_by_self(Epoch epoch) const {
  return state_.holder && record_.run == run_ && record_.epoch == epoch && !record_.successor;
}

int64_t CoordinatorView::free_at_ms(Epoch heard) const {
  return is_foreign_ ? kLeaseForEver : std::max(record_since_ms_ + wait_ms(heard), foreign_until_ms_);
}

int64_t CoordinatorView::wait_ms(Epoch heard) const {
  const auto outlast = [&](int64_t ttl_ms) { return ttl_ms + ttl_ms / kClockParts + lock_delay_ms_; };
  // The coordinator has lost its keys, or has those of a backup: there may be a holder that it knows nothing of.
  if (record_.epoch < std::max(heard, highest_epoch_))
    return outlast(std::max({ttl_ms_, record_.ttl_ms, highest_epoch_ttl_ms_}));
  if (record_.epoch == Epoch{}) return 0;
  if (record_.successor) {
    const bool is_meant = is_released_to_self() || (record_.successor == NodeId{} && record_.run != run_);
    const bool is_slow = is_in_bucket_ && record_.successor != NodeId{};
    return is_meant ? 0 : std::min(is_slow ? kBucketStandBackMaxMs : kStandBackMaxMs, ttl_ms_ / 2);
  }
  // An earlier run is dead, as this one has its data directory. A run that still writes is on a copy of the directory.
  const bool is_of_earlier_run = record_.node == self_.node && records_seen_ == 1;
  return record_.run == run_ || is_of_earlier_run ? 0 : outlast(record_.ttl_ms);
}

Epoch CoordinatorView::next_epoch(Epoch heard) const { return Epoch{std::max(heard, highest_epoch_).value + 1}; }

CoordinatorChange CoordinatorView::take(Epoch epoch) {
  CoordinatorChange change = write(epoch, state_.note, std::nullopt);
  const Json lock = Json::object({{"hostname", self_.hostname},
                                  {"advertise-url", self_.url},
                                  {"node", hex16(self_.node.value)},
                                  {"epoch", hex16(epoch.value)}});
  change.lock = CoordinatorChange::Lock::kTake;
  change.lock_value = lock.dump();
  return change;
}

CoordinatorChange CoordinatorView::write(Epoch epoch, const std::optional<LeaseNote>& note,
                                         std::optional<NodeId> successor) {
  Json record = Json::object({{"epoch", hex16(epoch.value)},
                              {"node", hex16(self_.node.value)},
                              {"run", hex16(run_)},
                              {"ttl-ms", static_cast<uint64_t>(ttl_ms_)},
                              {"write", ++writes_}});
  if (successor) record.set("successor", hex16(successor->value));
  CoordinatorChange change{.lock = successor ? CoordinatorChange::Lock::kDrop : CoordinatorChange::Lock::kKeep,
                           .lock_version = lock_version_,
                           .record_version = record_entry_.value().version,
                           .record = record.dump()};
  if (note) change.note = hex16(note->cluster_id) + "\n" + note->text;
  return change;
}

std::optional<CoordinatorChange> CoordinatorView::release_for(const std::string& will) {
  if (hex16(record_.run) != will || record_.successor || is_foreign_) return std::nullopt;
  CoordinatorChange change = write(record_.epoch, std::nullopt, NodeId{});
  change.lock = CoordinatorChange::Lock::kBreak;
  return change;
}

}  // namespace litefs
