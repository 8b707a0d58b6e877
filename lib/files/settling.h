// Decides how a round of the recorder goes on while the directories keep changing. Its phases:
//
//   free     the application runs, and a pass may meet a quiet moment
//   paused   the application is stopped. Pauses take at most a fifth of its time
//   late     no pause is possible, or it has not helped. Only the paths that somebody waits for are copied
//   over     those that are still left are too busy
//
// Thread rule: one thread.
#pragma once

#include <cstdint>

#include "files/application.h"

namespace litefs {

class Settling {
 public:
  // Without an application, or with `pause_max_ms` 0, there is no pause.
  Settling(Application* application, int64_t pause_max_ms)
      : application_(pause_max_ms > 0 ? application : nullptr), pause_max_ms_(pause_max_ms) {}

  void begin();
  // After a pass during which something has changed. `has_store`: the round has a file that is written in place.
  void go_on(bool has_store);
  void end();
  bool is_free() const { return phase_ == Phase::kFree; }
  bool is_late() const { return phase_ == Phase::kLate; }
  bool is_over() const { return phase_ == Phase::kOver; }

 private:
  enum class Phase { kFree, kPaused, kLate, kOver };

  void enter(Phase phase);
  bool wants_pause(bool has_store, int64_t pass_ms) const;

  Application* const application_;
  const int64_t pause_max_ms_;
  Phase phase_ = Phase::kFree;
  int passes_ = 0;  // in this phase
  int64_t phase_since_ms_ = 0;
  int64_t pass_since_ms_ = 0;
  int64_t next_pause_ms_ = 0;
  bool may_pause_ = false;
};

}  // namespace litefs
