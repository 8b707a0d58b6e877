// Notices that a node's loop has stood still, and finds out why from the scheduler's account of its thread.
// Thread rule: the loop's thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "config/lease_options.h"
#include "node/core/node_environment.h"
#include "node/status/timeline_event.h"

namespace litefs {

// Says whether a primary keeps its lease through a stall of that length, and which setting would have it do so.
std::string stall_remedy(const LeaseOptions& lease, int64_t length_ms);

class StallMeter {
 public:
  static constexpr int64_t kStallMinMs = 2000;

  StallMeter(const NodeEnvironment& env, const LeaseOptions& lease) : env_(env), lease_(lease) {}

  // To be called at least twice in kStallMinMs. Answers the stall since the last call, if there was one.
  std::optional<TimelineEvent> look();

 private:
  struct Reading {
    int64_t at_ms = 0;
    int64_t ran_ns = 0;     // these two stay 0 if the kernel does not tell
    int64_t queued_ns = 0;  // ready to run, without a CPU
  };

  Reading read();

  const NodeEnvironment& env_;
  const LeaseOptions& lease_;
  std::unique_ptr<File> account_;
  std::optional<Reading> last_;
};

}  // namespace litefs
