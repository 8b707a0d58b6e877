// Puts the last state of one database among the deleted states (deleted_states.h): first what lies beside its file,
// then the file. Nothing here can fail a deletion: if the state cannot be kept, the log says why.
//
// It is made before the position moves, and lives for one deletion. Thread rule: under the capture mutex.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "db/kept/lost_state.h"
#include "db/state/committed_state.h"

namespace litefs {

// How the file that has the database's name is kept. A move that fails becomes a copy.
enum class Keep : uint8_t { kNothing, kMove, kCopy };

class LastState {
 public:
  static constexpr const char* kDeleted = "deleted";
  static constexpr const char* kReplaced = kWhyReplaced;
  // Of a file that another program has unlinked.
  static const char* cause_of_unlink(const CommittedState& state) {
    return state.env.files.info(state.paths.database()).ok() ? kReplaced : kDeleted;
  }

  LastState(CommittedState& state, const char* why) REQUIRES(capture_mutex);
  // Removes what was added, unless the file has followed.
  ~LastState();
  LastState(const LastState&) = delete;
  LastState& operator=(const LastState&) = delete;

  // ---- of files that have their names ----

  void add_companions();
  void keep_file(Keep keep);
  // Does both.
  void keep_named(Keep keep);
  // Whether the file has left its name. Then the name must not be removed: an application may have made the next file.
  bool is_moved() const { return is_moved_; }
  // If the file was moved, keeps a copy instead, so that the connections that have it open cannot reach the state.
  void leave_inode();

  // ---- of files that are unlinked; lost states get the pages that they shared with them, too ----

  // Adds the frames through `end`, if the WAL is of that generation. `with_rest`: the later frames too.
  void add_wal(File& wal, const WalAnchor& end, bool with_rest = false);
  void keep_copy(File& file);
  // `content` may be a mapping that faults: only the kernel reads it.
  void keep_content(ByteView content, const Permissions& permissions);

 private:
  using Writer = std::function<Status(File&)>;
  // Runs the step, unless the state is not to be kept or an earlier step has failed.
  void attempt(const std::function<Status()>& step);
  void copy_file(File& file);
  Status write(const char* suffix, uint64_t size_bytes, const Writer& writer);
  Status write_image(uint64_t size_bytes, const Permissions& permissions, const Writer& writer);
  // Gives the file at `path` its place, which completes the state.
  Status publish(const std::string& path);

  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  SharedPages& shared_pages_;
  LostState manifest_;
  std::string image_path_;
  uint64_t written_bytes_ = 0;
  bool is_wanted_ = false;
  bool is_unfinished_ = false;
  bool is_moved_ = false;
};

}  // namespace litefs
