#include "lease/coordinator/coordinator_view.h"

#include <algorithm>
#include <utility>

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
  if (const uint64_t called_ms = json["called-ttl-ms"].number(); called_ms != 0)
    record.quiet_ms = std::exchange(record.ttl_ms, std::min<uint64_t>(called_ms, kCoordinatorTtlMaxMs));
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
    called_ms_.reset();
    record_since_ms_ = now_ms - entries.record_age_ms;
  }
  record_ = record.value();
  record_entry_ = entries.record;
  lock_version_ = entries.lock.version;
  if (entries.record.version != 0) state_.epoch = record_.epoch;
  state_.acquired_by = record_.node;
  if (entries.note.version != 0) state_.note = note.value();
  state_.trace = entries.trace;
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
  if (is_foreign_) return kLeaseForEver;
  const int64_t waits_ms = wait_ms(heard);
  int64_t at_ms = record_since_ms_ + waits_ms;
  if (is_quiet() && waits_ms != 0) {
    const int64_t after_call_ms = called_ms_ ? *called_ms_ + outlast(record_.ttl_ms) : kLeaseForEver;
    at_ms = std::max(at_ms, std::min(record_since_ms_ + outlast(record_.quiet_ms), after_call_ms));
  }
  // A fifth of the default TTLs is longer than a preferred node needs to read the lease and to take it.
  if (comes_second_ && !is_released_to_self()) at_ms += ttl_ms_ / 5;
  return std::max(at_ms, foreign_until_ms_);
}

bool CoordinatorView::is_holder_waking(int64_t now_ms) const {
  return is_quiet() && (!called_ms_ || now_ms < *called_ms_ + quiet_look_ms(record_.ttl_ms) + record_.ttl_ms / 10);
}

int64_t CoordinatorView::wait_ms(Epoch heard) const {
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
                                         std::optional<NodeId> successor, int64_t quiet_ms) {
  Json record = Json::object({{"epoch", hex16(epoch.value)},
                              {"node", hex16(self_.node.value)},
                              {"run", hex16(run_)},
                              {"ttl-ms", static_cast<uint64_t>(std::max(ttl_ms_, quiet_ms))},
                              {"write", ++writes_}});
  if (quiet_ms != 0) record.set("called-ttl-ms", static_cast<uint64_t>(ttl_ms_));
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
