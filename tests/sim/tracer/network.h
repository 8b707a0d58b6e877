// TCP, made of Unix sockets, which have no timers of their own. Every address is 127.0.0.1, and a port tells the
// machine.
//
// A connection between two machines passes through the simulator, which delays, splits and holds back its bytes. As
// TCP does, it never drops or reorders some in the middle. The operator's connections are direct.
#pragma once

#include <deque>
#include <list>

#include "processes.h"

namespace litefs::sim {

class Network {
 public:
  explicit Network(World& world);

  // Takes the calls that name an address or an option of a socket.
  void perform(Thread& thread);

  // Takes what was sent, and delivers what is due. Returns when something will be due next.
  Nanos carry();
  // One direction. kNever cuts it; 0 makes it normal.
  void set_delay(const Machine& from, const Machine& to, Nanos delay);
  void reset_connections(const Machine& machine);
  // The machine's connections end without a word. Its peers learn of that when they reach its next boot.
  void lose_power(const Machine& machine);

 private:
  struct Packet {
    Nanos due;
    std::string bytes;  // empty: the end of the stream
  };
  // One machine's side of a connection, and what that machine has sent.
  struct End {
    const Machine* machine;
    Descriptor socket{};
    std::deque<Packet> sent{};
    size_t sent_bytes = 0;
    bool has_ended = false;
  };
  struct Connection {
    std::array<End, 2> ends;  // the caller's first; the other has no socket before it is reached
    uint16_t port;
    bool is_over = false;
  };

  long bind(const Descriptor& socket, uint16_t port, const Machine& machine);
  long connect(const Descriptor& socket, uint16_t port, const Machine& caller);
  bool reach(Connection& connection);
  bool passes(const Machine* from, const Machine* to) const;
  void take(End& from, const End& to);
  Nanos deliver(Connection& connection, End& from, End& to);

  World& world_;
  Dice dice_;
  Nanos usual_delay_;
  uint64_t split_one_in_;
  uint16_t next_port_;
  std::map<uint16_t, const Machine*> owners_;
  std::map<uint16_t, Descriptor> relays_;
  std::map<std::pair<std::string, std::string>, Nanos> delays_;
  std::list<Connection> connections_;
};

}  // namespace litefs::sim
