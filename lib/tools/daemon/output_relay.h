// Finds the last lines of an application's standard output and error for `litefs status`. Programs buffer by the kind
// of their streams, so each stream stays of its kind:
//
//   a pipe or a socket       goes through a pipe to a small process, which copies it to where it would have gone, and
//                            into memory that it shares with litefs. That process ignores signals and ends with the
//                            pipe's last writer, so the application can write on if litefs is stopped or killed.
//                            Its parent, the spare, replaces it if it is killed
//   the file of the errors   is only read, without the routine lines that litefs logs there
//   anything else            is left alone, and so is everything if LITEFS_KEEP_OUTPUT is 0
//
// Thread rule: start() while the process has one thread and is no subreaper; the rest by one thread, also after fork().
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "env/descriptor.h"

namespace litefs {

class OutputRelay {
 public:
  struct Tail;

  // Null: no output can be seen.
  static std::unique_ptr<OutputRelay> start();
  // Waits some seconds until all is passed on: a container ends with its first process.
  ~OutputRelay();
  OutputRelay(const OutputRelay&) = delete;
  OutputRelay& operator=(const OutputRelay&) = delete;

  // What a child is to have as its standard output and error. -1: that of litefs.
  std::array<int, 2> streams() const;
  // Waits until all that was written is passed on.
  void drain(std::chrono::seconds time_max) const;
  // How many bytes have been written.
  uint64_t position() const;
  // The last few kilobytes of those after `position`. A first line that is cut is left out.
  std::string text_since(uint64_t position) const;

 private:
  explicit OutputRelay(Tail& tail) : tail_(tail) {}

  Tail& tail_;  // mapped
  std::array<Descriptor, 2> pipes_;
  Descriptor log_file_;       // if it is valid, there are no pipes
  bool shares_pipe_ = false;  // both streams go to one place, and so keep their order
};

}  // namespace litefs
