// A guard's connection to its node (node/core/standby_protocol.h). It lasts for one run of the application.
//
// The node's deadlines are by the node's clock, which in another time namespace is not the guard's. So the client asks
// the node for its time, and takes the answer for the time of the question: a deadline may come early, but never late.
//
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "env/clock.h"
#include "env/descriptor.h"
#include "node/incidents/application_record.h"

namespace litefs {

class StandbyClient {
 public:
  static constexpr int64_t kNoDeadline = INT64_MAX;
  // A node that has died cannot wait for the application's end, so that end is short.
  static constexpr int64_t kOrphanedMaxMs = 2000;

  static Result<StandbyClient> connect(Clock& clock, const std::string& data_dir, int64_t stop_timeout_ms);

  // To be polled for read(). -1 after the node's death: the socket then stays open for as long as this object lives,
  // because whoever gives up the dead node's lease takes its closing for the application's end.
  int descriptor() const { return is_orphaned_ ? -1 : socket_.get(); }
  void read();
  void say(std::string_view line) const;
  // Left out if the node is not reading, so that the lines which matter for safety find room.
  void report(const RunReport& report) const;
  // Tells the node that the application is frozen, once for each deadline.
  void confirm_freeze();

  // For so long the application may run, by this process's Clock::boottime_ms(). 0: the node has not let it run yet.
  int64_t until_ms() const;
  // Whether the node has asked the application to end, or has died.
  bool asks_to_stop() const { return asks_to_stop_; }
  // For so long after the deadline the application may stay frozen.
  int64_t freeze_max_ms() const { return freeze_max_ms_; }
  // 0: the node has not said it.
  uint64_t cluster() const { return cluster_; }

 private:
  StandbyClient(Clock& clock, Descriptor socket);
  void ask_time();
  void take_time(int64_t asked_ms, int64_t node_ms);
  void take_line(std::string_view line);

  Clock* clock_;
  Descriptor socket_;
  std::string line_;
  int64_t node_until_ms_ = 0;
  int64_t confirmed_ms_ = -1;
  int64_t orphaned_until_ms_ = kNoDeadline;
  std::optional<int64_t> node_ahead_ms_;  // at most; nothing until the node has told its time
  int time_questions_ = 0;
  int64_t freeze_max_ms_ = 0;
  uint64_t cluster_ = 0;
  bool asks_to_stop_ = false;
  bool is_orphaned_ = false;
};

}  // namespace litefs
