// An inotify queue on which a thread can sleep. tree_watch.h adds the watches, and tells what the events mean.
//
// Thread rule: one thread waits; the rest by any thread.
#pragma once

#include <functional>
#include <memory>

#include "base/result.h"
#include "env/owned_descriptor.h"
#include "env/tree_watch.h"

namespace litefs {

class DirectoryWatch {
 public:
  static Result<std::unique_ptr<DirectoryWatch>> create();

  int inotify() const { return inotify_fd_.get(); }
  // Sleeps until there are events, wake() is called, or timeout_ms have passed.
  void wait(int timeout_ms);
  // Gives all events that have come to `visit`. False: there was none.
  bool take(const std::function<void(const inotify_event&)>& visit);
  // Whether take() would give some. It says so if it does not know.
  bool has_events() const;
  void wake();

 private:
  DirectoryWatch(OwnedDescriptor inotify_fd, OwnedDescriptor wake_fd)
      : inotify_fd_(std::move(inotify_fd)), wake_fd_(std::move(wake_fd)) {}

  OwnedDescriptor inotify_fd_;
  OwnedDescriptor wake_fd_;
};

}  // namespace litefs
