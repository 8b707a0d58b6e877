#include "env/witness_channel.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/eventfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "env/descriptor.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr const char* kStartsWitness = "start the node's witness";
constexpr int kWitnessAnswerMaxMs = 30'000;
// For a dismissed witness to end.
constexpr int kWitnessEndMaxMs = 1000;

Result<pid_t> spawn_witness(const std::string& program, const WitnessChannel::Ends& ends) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  int error = posix_spawn_file_actions_adddup2(&actions, ends.channel, STDIN_FILENO);
  if (error == 0) error = posix_spawn_file_actions_adddup2(&actions, ends.dismissal, kWitnessDismissal);
  const char* words[] = {program.c_str(), kWitnessWord, nullptr};
  pid_t pid = 0;
  if (error == 0) error = posix_spawnp(&pid, program.c_str(), &actions, nullptr, const_cast<char**>(words), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return errno_error(error, std::string(kStartsWitness) + " " + program);
  return pid;
}

}  // namespace

Result<std::unique_ptr<WitnessChannel>> WitnessChannel::open(const Start& start) {
  int ends[2] = {-1, -1};
  OwnedDescriptor own = OwnedDescriptor::from(
      [&] { return socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0 ? ends[0] : -1; });
  if (own.get() < 0) return errno_error(errno, kStartsWitness);
  const Descriptor other(ends[1]);
  OwnedDescriptor dismissal = OwnedDescriptor::from([] { return eventfd(0, EFD_CLOEXEC); });
  if (dismissal.get() < 0) return errno_error(errno, kStartsWitness);
  const Descriptor others_dismissal(fcntl(dismissal.get(), F_DUPFD_CLOEXEC, kWitnessDismissal + 1));
  if (!others_dismissal.valid()) return errno_error(errno, kStartsWitness);
  std::unique_ptr<WitnessChannel> self(new WitnessChannel(std::move(own), std::move(dismissal)));
  self->pid_ = TRY(start({other.get(), others_dismissal.get()}));
  return self;
}

Result<std::unique_ptr<WitnessChannel>> WitnessChannel::spawn(const std::string& program, const std::string& greeting) {
  if (greeting.size() >= kWitnessMessageBytesMax)
    return Error(ErrorCode::kInvalid, "the configuration is too long for a witness");
  std::unique_ptr<WitnessChannel> self = TRY(open(std::bind_front(spawn_witness, program)));
  std::string answer(kWitnessMessageBytesMax, '\0');
  pollfd answered{self->channel_.get(), POLLIN, 0};
  const bool is_there = self->send(greeting, nullptr).ok() && poll(&answered, 1, kWitnessAnswerMaxMs) > 0;
  const ssize_t size = is_there ? recv(answered.fd, answer.data(), answer.size(), 0) : 0;
  if (size == 1 && answer[0] == kWitnessMark) return self;
  const std::string why = size > 1 ? answer.substr(1, static_cast<size_t>(size) - 1) : "it does not answer as one";
  return Error(ErrorCode::kInvalid, program + " cannot be the node's witness: " + why);
}

WitnessChannel::~WitnessChannel() {
  if (pid_ == 0) return;
  dismiss();
  pollfd end{channel_.get(), 0, 0};
  if (poll(&end, 1, kWitnessEndMaxMs) > 0) waitpid(pid_, nullptr, 0);
}

Status WitnessChannel::send(const std::string& text, const int* socket) {
  if (is_dismissed_) return {};
  std::string bytes = kWitnessMark + text;
  WitnessMessage message(bytes);
  if (socket) {
    cmsghdr* const rights = CMSG_FIRSTHDR(&message.header);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof *socket);
    std::memcpy(CMSG_DATA(rights), socket, sizeof *socket);
  } else {
    message.header.msg_controllen = 0;
  }
  if (sendmsg(channel_.get(), &message.header, MSG_DONTWAIT | MSG_NOSIGNAL) > 0) return {};
  Error failure = errno_error(errno, "write to the node's witness");
  dismiss();
  return failure;
}

void WitnessChannel::dismiss() {
  is_dismissed_ = true;
  // The witness takes the channel's end for the node's death, unless it has been dismissed.
  if (eventfd_write(dismissal_.get(), 1) == 0) shutdown(channel_.get(), SHUT_WR);
}

}  // namespace litefs
