// Turns inotify's events into changes of the names in a tree of directories. The node's front end for plain files and
// the keeper of the application's files both watch through it, each on a queue of its own.
//
// - The owner adds each directory before it lists it, so that what comes later raises an event.
// - A rename between watched directories is one move, and the watches below a moved directory follow it.
// - A name that is renamed to another place has gone, and the watches below it end. One from there has come.
// - If the kernel has dropped events, the watch has lost track. The owner then adds and lists all directories again.
//
// Thread rule: one thread at a time.
#pragma once

#include <sys/inotify.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "base/result.h"

namespace litefs {

// A descriptor that does not block; or -1, with errno.
int open_inotify();
// Of what one read() has answered.
void each_inotify_event(const char* events, size_t size, const std::function<void(const inotify_event&)>& visit);

struct TreeEvent {
  enum class Kind {
    kCame,
    kRemoved,
    kLeft,  // by a rename
    kMoved,
    kWritten,
    kClosed,      // by a writer
    kAttributes,  // an owner, a mode or a time was set
    kTopGone,     // it was removed or renamed
    kUnmounted,
    kFileUsed,  // as add_file() has asked
    kFileGone,  // before that
    kLostTrack,
  };

  Kind kind = Kind::kLostTrack;
  std::string path{};
  bool is_directory = false;
  std::string from{};  // of a move
};

class TreeWatch {
 public:
  enum class Scope { kNames, kContent };
  enum class Use { kRead, kWrite };
  using Tell = std::function<void(const TreeEvent&)>;

  // The descriptor outlives this object. With kNames, writes raise no events.
  TreeWatch(int inotify, Scope scope) : inotify_(inotify), scope_(scope) {}

  // Events have `path`, and a slash unless that is empty, before a name. kNoSpace: no watch is free.
  Status add_directory(const std::string& real_path, const std::string& path, bool is_top);
  // Tells of the file's next use, and ends then. False: it has been watched under this path already.
  Result<bool> add_file(const std::string& real_path, const std::string& path, Use use);
  void remove_file(const std::string& path);
  bool has_directories() const { return !directories_.empty(); }

  // `tell` must not call this object. The first half of a rename is told of later.
  void take(const inotify_event& event, const Tell& tell);
  // After the last event that has come.
  void end_batch(const Tell& tell);

 private:
  struct Directory {
    std::string path;
    bool is_top = false;
  };
  struct Departure {
    uint32_t cookie = 0;
    std::string path;
    bool is_directory = false;
  };

  Result<int> add(const std::string& real_path, uint32_t mask) const;
  void take_of_name(const inotify_event& event, const std::string& path, const Tell& tell);
  void take_of_directory(const inotify_event& event, const Directory& directory, const Tell& tell);
  void end_watches_from(const std::string& path);

  const int inotify_;
  const Scope scope_;
  std::map<int, Directory> directories_;
  std::map<int, std::string> files_;
  std::optional<Departure> departure_;  // the first half of a rename
};

}  // namespace litefs
