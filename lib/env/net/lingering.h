// Ends connections in order, but only so many at once: a finishing stream keeps its descriptor until its peer closes
// too, which a flood of peers would never do. Thread rule: the loop's thread.
#pragma once

#include <deque>

#include "env/net/stream.h"

namespace litefs {

class Lingering {
 public:
  static constexpr size_t kStreamsMax = 32;

  void finish(std::unique_ptr<Stream> stream) {
    stream->finish();
    streams_.push_back(std::move(stream));
    if (streams_.size() <= kStreamsMax) return;
    streams_.front()->close();
    streams_.pop_front();
  }

  void close_all() {
    for (const std::unique_ptr<Stream>& stream : streams_) stream->close();
  }

 private:
  std::deque<std::unique_ptr<Stream>> streams_;
};

}  // namespace litefs
