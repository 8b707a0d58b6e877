// What a replica does with a state that its primary does not have: it is kept under lost/ (db/kept/lost_state.h)
// before it is overwritten or removed.
//
// Thread rule: under the capture mutex, but for archive_and_remove().
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "db/apply/applier.h"
#include "db/kept/lost_state.h"

namespace litefs {

class Divergence {
 public:
  enum class Cause {
    kStrayWrites,  // an application has written while no node kept it out
    kUnknown,      // such as damage, or another file in the database's place
  };

  Divergence(CommittedState& state, History& history, OpenFiles& files, ReplicaFiles& replica, Applier& applier)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        history_(history),
        files_(files),
        replica_(replica),
        applier_(applier) {
    applier.keep_lost_state = std::bind_front(&Divergence::keep, this);
  }

  // The primary does not know this database: keeps it under lost/ and removes it.
  Status archive_and_remove(const std::string& why);
  // Keeps the present state, at its position, before the database gets the page hashes `after`. With an empty `why` it
  // only completes a state that mark_diverged() has kept.
  Status keep(const std::string& why, const HashOfPage& after) REQUIRES(capture_mutex);
  // The files hold something that is not what the log and the page sums say. They stay, readable, under a position that
  // names their true content and that no primary knows, so that the next one it meets compares with it page by page.
  // The last real position is noted (db/state/divergence_note.h).
  Status mark_diverged(const std::string& why, Cause cause = Cause::kStrayWrites) REQUIRES(capture_mutex);

 private:
  struct Lost {
    std::string why;
    Position position;
    std::optional<Position> diverged_at{};
    std::optional<uint64_t> transactions{};
    Pgno size_pages = 0;
  };
  Status archive_and_remove_locked(const std::string& why) REQUIRES(capture_mutex);
  Status find_own_transactions(Lost& lost) REQUIRES(capture_mutex);
  Status write_lost(const Lost& lost, const HashOfPage& after) REQUIRES(capture_mutex);
  Status write_content(LostState& state, const HashOfPage& after, PageSet& kept) REQUIRES(capture_mutex);
  Status write_own_pages(const LostState& state, const HashOfPage& after, PageSet& kept) REQUIRES(capture_mutex);
  Result<bool> write_image(const LostState& state, const HashOfPage& after) REQUIRES(capture_mutex);
  Result<SharedPages::ReadPage> open_pages() REQUIRES(capture_mutex);
  Pgno count_differing(Pgno size_pages, const HashOfPage& after) REQUIRES(capture_mutex);
  Result<Checksum> rehash_live() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  History& history_;
  OpenFiles& files_;
  ReplicaFiles& replica_;
  Applier& applier_;
};

}  // namespace litefs
