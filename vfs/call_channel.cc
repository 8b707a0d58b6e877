#include "vfs/call_channel.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <memory>
#include <thread>

#include "env/file.h"
#include "env/per_process.h"
#include "env/quiet_signals.h"
#include "vfs/registration.h"

namespace litefs {
namespace {

constexpr size_t kUnsentBytesMax = size_t{64} * 1024;
// While the socket is full. The end of the process is no event on it.
constexpr int kLookForEndEveryMs = 200;
constexpr std::chrono::seconds kChannelsEndMax{2};

struct OpenChannels {
  NodeUsers users;
  std::atomic<bool> is_ending{false};
};

OpenChannels& open_channels() { return per_process<OpenChannels>(); }

// `work` holds the node, so it is destroyed before `user`.
void work_on_channel(std::unique_ptr<NodeUser> user, std::unique_ptr<CallChannel> channel,
                     std::function<void(CallChannel&)> work) {
  try {
    work(*channel);
    channel->flush();
  } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the package misses the last line, and reports that
  }
  work = nullptr;
  user.reset();
}

}  // namespace

bool CallChannel::add(const std::string& line) {
  unsent_ += line;
  return unsent_.size() < kUnsentBytesMax || flush();
}

bool CallChannel::flush() {
  const std::string lines = std::exchange(unsent_, {});
  for (std::string_view rest = lines; !rest.empty();) {
    const ssize_t sent = send(socket_.get(), rest.data(), rest.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent >= 0) {
      rest.remove_prefix(static_cast<size_t>(sent));
    } else if (errno == EAGAIN && !open_channels().is_ending) {
      pollfd room{socket_.get(), POLLOUT, 0};
      poll(&room, 1, kLookForEndEveryMs);
    } else {
      // No later line may make the package take the answer for complete.
      shutdown(socket_.get(), SHUT_RDWR);
      return false;
    }
  }
  return true;
}

bool CallChannel::is_cancelled() const {
  pollfd ended{socket_.get(), POLLIN, 0};  // the package never writes
  return open_channels().is_ending || poll(&ended, 1, 0) > 0;
}

Result<int> start_on_channel(std::function<void(CallChannel&)> work) {
  auto user = std::make_unique<NodeUser>(open_channels().users);
  if (!*user) return Error(ErrorCode::kCancelled, kEnding);
  std::array<int, 2> ends{};
  OwnedDescriptor own = OwnedDescriptor::from(
      [&] { return socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0 ? ends[0] : -1; });
  if (own.get() < 0) return errno_error(errno, "make a socket for the answer");
  try {
    const QuietSignals quiet;
    std::thread(work_on_channel, std::move(user), std::make_unique<CallChannel>(std::move(own)), std::move(work))
        .detach();
  } catch (const std::exception& error) {
    close(ends[1]);
    return Error(ErrorCode::kUnavailable, std::string("start a thread: ") + error.what());
  }
  return ends[1];
}

void end_channels() {
  open_channels().is_ending = true;
  open_channels().users.end(std::chrono::steady_clock::now() + kChannelsEndMax);
}

}  // namespace litefs
