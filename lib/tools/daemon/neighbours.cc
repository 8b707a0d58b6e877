#include "tools/daemon/neighbours.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "base/types.h"

namespace litefs {
namespace {

constexpr int kNeighboursMax = 32;
constexpr std::chrono::seconds kNeighbourAnswerMax{3};

// `use` is bind() or connect().
template <class Use>
Descriptor neighbour_socket(uint64_t cluster, int number, const Use& use) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  ("litefs-neighbour-" + hex16(cluster) + "-" + std::to_string(number))
      .copy(address.sun_path + 1, sizeof address.sun_path - 1);
  Descriptor made(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (use(made.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) made.reset();
  return made;
}

}  // namespace

Descriptor listen_for_neighbours(uint64_t cluster) {
  for (int number = 0; number < kNeighboursMax; ++number) {
    Descriptor listener = neighbour_socket(cluster, number, ::bind);
    if (listener.valid() && listen(listener.get(), kNeighboursMax) == 0) return listener;
  }
  return {};
}

void dismiss_neighbours(const Descriptor& listener) {
  for (int count = 0; count < kNeighboursMax; ++count) {
    if (!Descriptor(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC)).valid()) return;
  }
}

void end_frozen_neighbours(uint64_t cluster) {
  std::vector<Descriptor> asked;
  for (int number = 0; number < kNeighboursMax; ++number) {
    Descriptor neighbour = neighbour_socket(cluster, number, ::connect);
    if (neighbour.valid()) asked.push_back(std::move(neighbour));
  }
  const auto until = std::chrono::steady_clock::now() + kNeighbourAnswerMax;
  for (const Descriptor& neighbour : asked) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
    pollfd ready{neighbour.get(), POLLIN, 0};
    poll(&ready, 1, static_cast<int>(std::max<int64_t>(0, left.count())));
  }
}

}  // namespace litefs
