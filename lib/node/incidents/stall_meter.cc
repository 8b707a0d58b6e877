#include "node/incidents/stall_meter.h"

#include <utility>

#include "base/unit_text.h"
#include "base/words.h"

namespace litefs {

std::string stall_remedy(const LeaseOptions& lease, int64_t length_ms) {
  if (!lease.elects()) return "a static primary keeps its role through any stall; if stalls recur, look at the machine";
  const bool is_raft = lease.type == LeaseType::kRaft;
  const std::string key = is_raft ? "lease.raft.election-timeout"
                                  : std::string("lease.") + kLeaseTypeNames[static_cast<int>(lease.type)] + ".ttl";
  const int64_t set_ms = is_raft ? lease.raft.election_timeout_ms : lease.coordinator.ttl_ms;
  // A stall may begin just before a renewal, when this share of the setting is left of the lease.
  const int64_t left_percent = is_raft ? 80 : 60;
  const int64_t needed_ms = length_ms * 100 / left_percent;
  if (needed_ms <= set_ms) return key + " of " + duration_text(set_ms) + " tolerates a stall of this length";
  constexpr int64_t kElectionTimeoutMaxMs = 10'000;  // the configuration refuses more
  if (is_raft && needed_ms >= kElectionTimeoutMaxMs) {
    return "remove the machine's cause, as even the highest " + key +
           " (10s) may not tolerate this; an etcd, Consul or bucket lease with a ttl of " +
           std::to_string(length_ms / 600 + 1) + "s would";
  }
  return "'" + key + ": " + std::to_string(needed_ms / 1000 + 1) + "s' on all nodes would have tolerated it (now " +
         duration_text(set_ms) + "), but replaces a dead primary that much later; or remove the machine's cause";
}

StallMeter::Reading StallMeter::read() {
  if (!last_) {
    Result<std::unique_ptr<File>> opened = env_.files.open("/proc/thread-self/schedstat", OpenMode::kReadOnly);
    if (opened.ok()) account_ = std::move(opened).value();
  }
  Reading reading{.at_ms = env_.clock.boottime_ms()};
  uint8_t text[80];
  const Result<size_t> size = account_ ? account_->read_at(0, text) : size_t{0};
  if (size.ok()) Words(std::string(text, text + size.value())).number(reading.ran_ns).number(reading.queued_ns);
  return reading;
}

std::optional<TimelineEvent> StallMeter::look() {
  const Reading now = read(), before = std::exchange(last_, now).value_or(now);
  const int64_t length_ms = now.at_ms - before.at_ms, half_ns = length_ms * 500'000;
  if (length_ms < kStallMinMs) return std::nullopt;
  std::string cause = "its machine or process was paused, or waited for swap or a disk";
  if (now.queued_ns - before.queued_ns > half_ns) cause = "it got no CPU, because of a quota or other load";
  if (now.ran_ns - before.ran_ns > half_ns) cause = "it was busy with its own work";
  return TimelineEvent{.kind = "stall",
                       .what = "the node stalled for " + duration_text(length_ms) + ": " + cause,
                       .remedy = stall_remedy(lease_, length_ms),
                       .length_ms = length_ms};
}

}  // namespace litefs
