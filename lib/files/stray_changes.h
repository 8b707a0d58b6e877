// Counts the changes that programs make in the directories of a node that does not lead, as the mirror undoes those.
//
// A path has a *stray* change if it is not as the keeper has last known it. Each state of a path counts once. The proxy
// lets no response of a replica succeed across such a change (proxy/stray_files.h), and asks for a *look* if events
// have come. A look is answered also while a large file is placed.
//
// Some applications write at each request, and must go on without a primary. So logs do not count, and the writing of a
// cache, or of a file other than a session that has changed several times, is *routine*. Any other change is *vital*.
//
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "files/copier.h"

namespace litefs {

class StrayChanges {
 public:
  // Each includes those before it.
  enum class Duty {
    kNone,   // changes last
    kCount,  // they last if this node is the next primary
    kTell,
    kLearn,  // what is routine. Not without a primary, as the retries of a failed request would look like that
  };

  explicit StrayChanges(const KeeperParts& parts) : parts_(parts) {}

  void set_duty(Duty duty) { duty_ = duty; }
  // Before a change is forgotten or undone. A path that is as it should be does not count.
  void notice(const std::string& path);
  // The same for all changes that are left. False: further ones may raise no event.
  bool notice_changes();
  // After a comparison that began at that time (file_clock_ns()). It has forgotten what was known, and the paths that
  // it has found to differ may do so because the archive has gone back. Their present states do not count.
  void excuse(const std::set<std::string>& paths, int64_t began_ns);
  // After the mirror has made it as the archive has it.
  void note_undone(const std::string& path);

  bool is_look_asked() const { return parts_.queue.asked_look() != look_; }
  // Before the events are read.
  void begin_look() { look_ = parts_.queue.asked_look(); }
  // Notices the changes that are left, and answers the node.
  void end_look();

  // As this machine names it. Empty: there has been none.
  const std::string& last() const { return last_; }
  // For the status, for a while after a log's or a routine change. Empty: there has been none.
  std::string warning() const;
  // The last file that is neither a log nor a cache, for ten minutes after its change. Else empty.
  std::string recent() const;

 private:
  struct Seen {
    std::optional<FileStamp> stamp{};  // of the state that has been counted last
    bool is_undone = true;
    uint64_t times = 0;
  };

  void count(const std::string& path, Seen& seen);

  const KeeperParts parts_;
  Duty duty_ = Duty::kNone;
  uint64_t look_ = 0;
  std::map<std::string, Seen> seen_;
  std::map<std::string, FileStamp> excused_;  // until they are placed
  std::string last_;
  std::pair<std::string, int64_t> vital_;  // recent(), and until when
  std::string routine_;                    // the path that the warning names
  int64_t warns_until_ms_ = 0;
};

}  // namespace litefs
