#include "network.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>

#include <algorithm>

namespace litefs::sim {
namespace {

constexpr uint16_t kFirstEphemeralPort = 32768;
constexpr size_t kInFlightBytesMax = 256 << 10;
constexpr std::string_view kPrefix("\0tcp/", 5);

// An abstract name that ends with the port.
struct Name {
  Name() = default;
  Name(const std::string& role, uint16_t port) {
    const std::string text = std::string(kPrefix) + role + "/" + std::to_string(port);
    size = static_cast<socklen_t>(sizeof(sa_family_t) + text.copy(address.sun_path, text.size()));
  }
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&address); }
  std::optional<uint16_t> port() const {
    if (address.sun_family != AF_UNIX || std::string_view(address.sun_path, kPrefix.size()) != kPrefix) return {};
    return std::stoi(std::strrchr(address.sun_path + 1, '/') + 1);
  }

  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  socklen_t size = sizeof address;
};

Descriptor new_socket() { return Descriptor(must(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0), "socket")); }

long bind_to(const Descriptor& socket, Name name) {
  return bind(socket.get(), name.get(), name.size) == 0 ? 0 : -errno;
}

long connect_to(const Descriptor& socket, Name name) {
  const int mode = fcntl(socket.get(), F_GETFL);
  fcntl(socket.get(), F_SETFL, mode | O_NONBLOCK);
  const long result = connect(socket.get(), name.get(), name.size) == 0 ? 0 : -ECONNREFUSED;
  fcntl(socket.get(), F_SETFL, mode);
  return result;
}

std::optional<uint16_t> port_of(const Descriptor& socket, bool of_peer) {
  Name name;
  if ((of_peer ? getpeername : getsockname)(socket.get(), name.get(), &name.size) != 0) return {};
  return name.port();
}

void tell_address(Thread& thread) {
  const std::optional<uint16_t> port = port_of(thread.borrow(thread.number(0)), thread.call() == SYS_getpeername);
  if (!port) return;
  thread.write(thread.word(1), sockaddr_in{AF_INET, htons(*port), {htonl(INADDR_LOOPBACK)}, {}});
  thread.write<socklen_t>(thread.word(2), sizeof(sockaddr_in));
  thread.answer(0);
}

}  // namespace

Network::Network(World& world)
    : world_(world),
      dice_(world.seed, "network"),
      usual_delay_(dice_.among({50 * kMicro, 300 * kMicro, 2 * kMilli, 15 * kMilli})),
      split_one_in_(dice_.among({0, 0, 20, 3})),
      next_port_(kFirstEphemeralPort) {}

void Network::perform(Thread& thread) {
  switch (thread.call()) {
    case SYS_socket:
      if (thread.number(0) == AF_INET6) return thread.answer(-EAFNOSUPPORT);
      if (thread.number(0) == AF_INET && (thread.number(1) & 0xf) == SOCK_STREAM)
        thread.execute({{0, AF_UNIX}, {2, 0}});
      return;
    case SYS_setsockopt:
      if (thread.number(1) != SOL_SOCKET) thread.answer(0);
      return;
    case SYS_getsockopt:
      if (thread.number(2) == SO_PEERCRED && port_of(thread.borrow(thread.number(0)), false)) thread.answer(-ENOTCONN);
      return;
    case SYS_getsockname:
    case SYS_getpeername: return tell_address(thread);
    default:
      const auto address = thread.read<sockaddr_in>(thread.word(1));
      if (address.sin_family != AF_INET) return;
      const uint32_t host = ntohl(address.sin_addr.s_addr);
      if (host != INADDR_LOOPBACK && host != INADDR_ANY) return thread.answer(-ENETUNREACH);
      const Descriptor socket = thread.borrow(thread.number(0));
      thread.answer(thread.call() == SYS_bind ? bind(socket, ntohs(address.sin_port), thread.machine())
                                              : connect(socket, ntohs(address.sin_port), thread.machine()));
  }
}

long Network::bind(const Descriptor& socket, uint16_t port, const Machine& machine) {
  if (port == 0) {
    port = next_port_;
    next_port_ = port == UINT16_MAX ? kFirstEphemeralPort : port + 1;
  }
  const long result = bind_to(socket, Name("port", port));
  if (result == 0) owners_[port] = &machine;
  return result;
}

long Network::connect(const Descriptor& socket, uint16_t port, const Machine& caller) {
  bind(socket, 0, caller);
  const Machine* const callee = owners_[port];
  if (!callee || callee == &caller || caller.is_operator()) return connect_to(socket, Name("port", port));
  Connection connection{{End{&caller}, End{callee}}, port};
  if (passes(&caller, callee) && passes(callee, &caller) && !reach(connection)) return -ECONNREFUSED;
  Descriptor& relay = relays_[port];
  if (!relay.valid()) {
    relay = new_socket();
    must(bind_to(relay, Name("relay", port)), "bind");
    must(listen(relay.get(), 1), "listen");
  }
  if (const long error = connect_to(socket, Name("relay", port))) return error;
  connection.ends[0].socket = Descriptor(must(accept4(relay.get(), nullptr, nullptr, SOCK_NONBLOCK), "accept"));
  connections_.push_back(std::move(connection));
  return 0;
}

bool Network::reach(Connection& connection) {
  const Descriptor& socket = connection.ends[1].socket = new_socket();
  bind(socket, 0, *connection.ends[0].machine);
  return connect_to(socket, Name("port", connection.port)) == 0;
}

bool Network::passes(const Machine* from, const Machine* to) const {
  const auto found = delays_.find({from->name, to->name});
  return to->has_power && (found == delays_.end() || found->second != kNever);
}

void Network::set_delay(const Machine& from, const Machine& to, Nanos delay) {
  delays_[{from.name, to.name}] = delay;
  if (delay == 0) delays_.erase({from.name, to.name});
}

void Network::reset_connections(const Machine& machine) {
  connections_.remove_if(
      [&](const Connection& each) { return each.ends[0].machine == &machine || each.ends[1].machine == &machine; });
}

void Network::lose_power(const Machine& machine) {
  for (Connection& connection : connections_) {
    for (End& end : connection.ends) {
      if (end.machine != &machine || !end.socket.valid()) continue;
      end.has_ended = true;
      end.sent.resize(dice_.below(end.sent.size() + 1));
    }
  }
}

Nanos Network::carry() {
  std::vector<pollfd> events;
  for (const Connection& connection : connections_) {
    for (const End& end : connection.ends) {
      events.push_back({end.has_ended || end.sent_bytes >= kInFlightBytesMax ? -1 : end.socket.get(), POLLIN, 0});
    }
  }
  if (events.empty()) return kNever;
  ::poll(events.data(), events.size(), 0);
  Nanos next = kNever;
  const pollfd* event = events.data();
  for (Connection& connection : connections_) {
    auto& [caller, callee] = connection.ends;
    if ((event++)->revents != 0) take(caller, callee);
    if ((event++)->revents != 0) take(callee, caller);
    if (!callee.socket.valid()) {
      if (!passes(caller.machine, callee.machine) || !passes(callee.machine, caller.machine)) continue;
      // A caller that has given up sends no more SYN.
      connection.is_over = caller.has_ended || !reach(connection);
    }
    next = std::min({next, deliver(connection, caller, callee), deliver(connection, callee, caller)});
    if (caller.has_ended && callee.has_ended && caller.sent.empty() && callee.sent.empty()) connection.is_over = true;
  }
  connections_.remove_if([](const Connection& each) { return each.is_over; });
  return next;
}

void Network::take(End& from, const End& to) {
  std::array<char, 1 << 16> buffer;
  const ssize_t count = recv(from.socket.get(), buffer.data(), buffer.size(), 0);
  std::string_view bytes(buffer.data(), std::max<ssize_t>(count, 0));
  from.has_ended = bytes.empty();
  from.sent_bytes += bytes.size();
  const auto found = delays_.find({from.machine->name, to.machine->name});
  const Nanos delay = found == delays_.end() || found->second == kNever ? usual_delay_ : found->second;
  do {
    const size_t size = !bytes.empty() && dice_.one_in(split_one_in_) ? 1 + dice_.below(bytes.size()) : bytes.size();
    from.sent.push_back({world_.now + dice_.between(delay / 2, delay * 3 / 2), std::string(bytes.substr(0, size))});
    bytes.remove_prefix(size);
  } while (!bytes.empty());
}

Nanos Network::deliver(Connection& connection, End& from, End& to) {
  for (; !connection.is_over && !from.sent.empty() && passes(from.machine, to.machine); from.sent.pop_front()) {
    Packet& packet = from.sent.front();
    if (packet.due > world_.now) return packet.due;
    if (packet.bytes.empty()) {
      shutdown(to.socket.get(), SHUT_WR);
      continue;
    }
    const ssize_t count = send(to.socket.get(), packet.bytes.data(), packet.bytes.size(), MSG_NOSIGNAL);
    if (count < 0 && errno == EAGAIN) break;
    if (count < 0) {
      // The reset follows what that end has sent before, on the same way.
      if (!passes(to.machine, from.machine) || !to.has_ended || !to.sent.empty()) break;
      connection.is_over = true;
      break;
    }
    from.sent_bytes -= count;
    if (!packet.bytes.erase(0, count).empty()) break;
  }
  return kNever;
}

}  // namespace litefs::sim
