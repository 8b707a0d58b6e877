// Carries raft's messages to URLs, as well as it can: what finds no connection or no room is dropped.
//
// A connection carries messages one way, from the node that has dialled:
//
//   dialler   kLeasePreface, then frames: a size (32 bits, little-endian) and a message. An empty frame at each beat.
//   acceptor  a zero byte at each beat before which it has received something
//
// So either end notices a cut in either direction, and closes after its patience. The next message dials again.
// Beats are counted, not timed, so that a process which was paused does not blame its peers.
//
// Thread rule: the loop's thread.
#pragma once

#include <list>
#include <map>

#include "lease/raft/raft_message.h"

namespace litefs {

// Answers the "host:port" of "http://host:port". kInvalid: it is no such URL.
Result<std::string> raft_address_of(const std::string& url);

class RaftLinks {
 public:
  // The same on all nodes, whatever their patience.
  static constexpr int64_t kBeatMs = 200;
  static constexpr int64_t kSilentBeatsMin = 5;
  static constexpr int kUnusedBeatsMax = 300;
  static constexpr size_t kLinksMax = 2 * kRaftMembersMax;  // each way; further ones are refused
  static constexpr size_t kQueuedBytesMax = 512u << 10;     // for one URL, besides the last message

  // An error closes the connection. The function may not call or destroy the links.
  using OnMessage = std::function<Status(ByteView)>;

  RaftLinks(EventLoop& loop, int64_t patience_ms, OnMessage on_message);

  void send(const std::string& url, ByteView message);
  void accept(std::unique_ptr<Stream> stream, ByteView received);

 private:
  struct Outgoing {
    std::unique_ptr<Dial> dial;
    std::unique_ptr<Stream> stream;
    Bytes waiting;
    bool has_dialled = false;  // in this beat
    int silent_beats = 0;
    int unused_beats = 0;
  };
  struct Incoming {
    std::unique_ptr<Stream> stream;  // null: over
    Bytes partial;
    int silent_beats = 0;
  };

  void dial(const std::string& url, Outgoing& link);
  void read(Incoming& link, ByteView bytes);
  void beat();

  EventLoop& loop_;
  const int64_t silent_beats_max_;
  OnMessage on_message_;
  std::map<std::string, Outgoing> outgoing_;
  std::list<Incoming> incoming_;
  std::unique_ptr<Timer> timer_;
};

}  // namespace litefs
