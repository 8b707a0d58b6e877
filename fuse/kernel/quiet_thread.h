// A thread that takes no signals (they belong to main) and whose end can be awaited with a
// deadline.
//
// Every thread of the mount is one: any of them can sit in a kernel call or a hook that does not
// come back, and Mount::stop() must come back all the same. Thread rule: the owner's thread; the
// body runs on its own.
//
// A system may have no room for one more thread (a container's limit of processes, systemd's TasksMax). Then the body
// does not run, and started() says so.
#pragma once

#include <chrono>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <thread>

#include "base/result.h"

namespace litefs {

using Deadline = std::chrono::steady_clock::time_point;

inline Deadline deadline_in(std::chrono::milliseconds time) { return std::chrono::steady_clock::now() + time; }

// Gives the calling thread a descriptor table of its own that holds standard input, output and
// error and, where `keep` is a descriptor (-1: none), that one under the number that is returned
// (-1: none). Other threads' tables do not change.
Result<int> take_own_descriptors(int keep);

class QuietThread {
 public:
  QuietThread(const std::string& name, std::function<void()> body);
  // Waits for the body, unless the thread has been abandoned.
  ~QuietThread();
  QuietThread(const QuietThread&) = delete;
  QuietThread& operator=(const QuietThread&) = delete;

  const Status& started() const { return started_; }
  // False when the body is still running at the deadline.
  bool join_until(Deadline deadline);
  // Sends the thread a signal, which it takes only if it has unblocked that.
  void send_signal(int signal);
  // Lets the body run on by itself. Whatever it refers to must live as long as the process.
  void abandon();

 private:
  struct End;

  std::shared_ptr<End> end_;
  Status started_;
  std::thread thread_;
};

// Joins those that end by the deadline, and abandons the others. False: there were some.
bool join_or_abandon(std::list<QuietThread>& threads, Deadline deadline);

}  // namespace litefs
