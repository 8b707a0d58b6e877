// A thread that works for the Python or Node.js package, and the socket through which it answers.
//
// The package reads the other end, so its language waits in its own way: Ctrl-C ends the wait, or an event loop runs
// on. The package cancels the work by shutting its end down for writing, and then reads on to learn the outcome.
// Closing its end cancels too. A package that reads slowly holds the work up.
//
// Thread rule: a channel is used by one thread at a time, but is_cancelled() and the functions by any.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "base/result.h"
#include "env/owned_descriptor.h"

namespace litefs {

class CallChannel {
 public:
  explicit CallChannel(OwnedDescriptor socket) : socket_(std::move(socket)) {}

  // Lines are collected until there are many. False: nobody reads them any more.
  bool add(const std::string& line);
  bool flush();
  // By the package, or because the process ends.
  bool is_cancelled() const;

 private:
  const OwnedDescriptor socket_;
  std::string unsent_;
};

// Runs `work` on a new thread, and returns the package's end of the socket, which the package must close.
Result<int> start_on_channel(std::function<void(CallChannel&)> work);
// For a process that ends: cancels all work, and waits a moment until it has let go of the node. None begins later.
void end_channels();

}  // namespace litefs
