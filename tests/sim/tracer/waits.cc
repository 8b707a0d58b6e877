#include "waits.h"

#include <fcntl.h>
#include <linux/futex.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>

namespace litefs::sim {
namespace {

constexpr Nanos kLockRetry = kMilli;
constexpr Nanos kTimeoutMax = 1'000'000'000 * kSecond;

// The deadline counts from the call's first look.
Wait& begin(Thread& thread, Nanos deadline) {
  if (!thread.wait) thread.wait.emplace().deadline = deadline;
  thread.wait->has_news = false;
  return *thread.wait;
}

void watch(Wait& wait, Descriptor file, short events) {
  wait.events.push_back({file.get(), events, 0});
  wait.borrowed.push_back(std::move(file));
}

bool is_ready(Wait& wait) { return ::poll(wait.events.data(), wait.events.size(), 0) > 0; }

Tracee::Signals signals_of(Thread& thread) {
  const Tracee::Signals found = thread.may_have_signal ? thread.signals() : Tracee::Signals{};
  thread.may_have_signal = found.pending != 0;
  return found;
}

// A signalfd tells whoever polls it of his own signals.
bool has_signal_to_read(Thread& thread) {
  const uint64_t pending = signals_of(thread).pending;
  for (const Descriptor& file : thread.wait->borrowed) {
    if (pending == 0 || !file.valid()) continue;
    const std::string about = read_file("/proc/self/fdinfo/" + std::to_string(file.get()));
    const size_t at = about.find("sigmask:");
    if (at != std::string::npos && (std::stoull(about.substr(at + 8), {}, 16) & pending) != 0) return true;
  }
  return false;
}

}  // namespace

Nanos Waits::after(const Thread& thread, Nanos time) const {
  return thread.machine().clocks.monotonic(world_.now) + time;
}

Nanos Waits::deadline_at(const Thread& thread, uint64_t address, std::optional<clockid_t> absolute) const {
  if (address == 0) return kNever;
  const auto given = thread.read<timespec>(address);
  if (given.tv_sec > 4 * (kTimeoutMax / kSecond)) return kNever;
  const Nanos time = given.tv_sec * kSecond + given.tv_nsec;
  if (!absolute) return after(thread, time);
  return *absolute == CLOCK_REALTIME ? after(thread, time - thread.machine().clocks.wall(world_.now)) : time;
}

bool Waits::is_due(const Thread& thread) const { return after(thread, 0) >= thread.wait->deadline; }

bool Waits::ends_early(Thread& thread, long at_deadline) {
  const bool is_over = is_due(thread);
  if (!is_over && signals_of(thread).interrupting == 0) return false;
  thread.answer(is_over ? at_deadline : -EINTR);
  return true;
}

bool Waits::delay(Thread& thread, Nanos time) {
  begin(thread, after(thread, time));
  return is_due(thread);
}

bool Waits::futex(Thread& thread) {
  const int flags = thread.number(1), operation = flags & FUTEX_CMD_MASK;
  const bool is_shared = (flags & FUTEX_PRIVATE_FLAG) == 0;
  if (operation == FUTEX_WAKE || operation == FUTEX_WAKE_BITSET) {
    thread.answer(wake(thread, thread.word(0), is_shared, thread.number(2)));
    return true;
  }
  if (operation != FUTEX_WAIT && operation != FUTEX_WAIT_BITSET) {
    throw std::runtime_error("futex operation " + std::to_string(operation) + " is not simulated");
  }
  if (thread.wait ? thread.wait->is_futex_woken : thread.read<int>(thread.word(0)) != thread.number(2)) {
    thread.answer(thread.wait ? 0 : -EAGAIN);
    return true;
  }
  std::optional<clockid_t> clock;
  if (operation == FUTEX_WAIT_BITSET) clock = (flags & FUTEX_CLOCK_REALTIME) != 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  Wait& wait = begin(thread, deadline_at(thread, thread.word(3), clock));
  wait.futex = thread.word(0);
  wait.is_futex_shared = is_shared;
  return ends_early(thread, -ETIMEDOUT);
}

// A shared word has another address in each process. All who wait on one are woken, as a futex may wake for no reason.
long Waits::wake(const Thread& waker, uint64_t address, bool is_shared, int count) {
  std::vector<Wait*> waiting;
  for (auto& [id, thread] : processes_.threads()) {
    if (!thread.wait || thread.wait->is_futex_woken || thread.wait->is_futex_shared != is_shared) continue;
    if (is_shared || (thread.process == waker.process && thread.wait->futex == address))
      waiting.push_back(&*thread.wait);
  }
  while (!is_shared && waiting.size() > static_cast<size_t>(count)) {
    waiting.erase(waiting.begin() + static_cast<ptrdiff_t>(dice_.below(waiting.size())));
  }
  for (Wait* wait : waiting) wait->has_news = wait->is_futex_woken = true;
  return static_cast<long>(waiting.size());
}

bool Waits::sleep(Thread& thread) {
  const int first = thread.call() == SYS_clock_nanosleep ? 2 : 0;
  std::optional<clockid_t> clock;
  if (first != 0 && (thread.number(1) & TIMER_ABSTIME) != 0) clock = thread.number(0);
  const Wait& wait =
      begin(thread, thread.call() == SYS_pause ? kNever : deadline_at(thread, thread.word(first), clock));
  if (!ends_early(thread, 0)) return false;
  if (const Nanos left = wait.deadline - after(thread, 0); left > 0 && !clock && thread.call() != SYS_pause) {
    thread.write(thread.word(first + 1), timespec{left / kSecond, left % kSecond});
  }
  return true;
}

bool Waits::poll(Thread& thread) {
  const bool is_first = !thread.wait, is_plain = thread.call() == SYS_poll;
  Wait& wait = begin(thread, is_plain ? after_ms(thread, thread.number(2)) : deadline_at(thread, thread.word(2)));
  bool has_closed_file = false;
  for (uint64_t i = 0; is_first && i < thread.word(1); ++i) {
    const auto wanted = thread.read<pollfd>(thread.word(0) + i * sizeof(pollfd));
    watch(wait, thread.borrow(wanted.fd), wanted.events);
    has_closed_file = has_closed_file || (wanted.fd >= 0 && !wait.borrowed.back().valid());
  }
  if (has_closed_file || is_ready(wait) || has_signal_to_read(thread)) return true;
  if (!ends_early(thread, 0)) return false;
  for (uint64_t i = 0; i < thread.word(1); ++i) {
    thread.write<short>(thread.word(0) + i * sizeof(pollfd) + offsetof(pollfd, revents), 0);
  }
  return true;
}

bool Waits::epoll(Thread& thread) {
  if (thread.number(3) == 0) return true;
  Wait& wait = begin(thread, after_ms(thread, thread.number(3)));
  if (wait.events.empty()) watch(wait, thread.borrow(thread.number(0)), POLLIN);
  return !wait.borrowed[0].valid() || is_ready(wait) || ends_early(thread, 0);
}

bool Waits::signal(Thread& thread) {
  begin(thread, deadline_at(thread, thread.word(2)));
  thread.may_have_signal = true;  // SIGPIPE comes unannounced
  return (signals_of(thread).pending & thread.read<uint64_t>(thread.word(0))) != 0 || ends_early(thread, -EAGAIN);
}

bool Waits::child(Thread& thread) {
  const bool has_info = thread.call() == SYS_waitid;
  const int options = has_info ? 3 : 2;
  if ((thread.word(options) & WNOHANG) != 0) return true;
  if (thread.execute({{options, thread.word(options) | WNOHANG}}) != 0) return true;
  if (has_info && thread.read<siginfo_t>(thread.word(2)).si_pid != 0) return true;
  thread.rewind();
  thread.has_call = false;
  begin(thread, kNever);
  return false;
}

bool Waits::lock(Thread& thread) {
  uint64_t attempt = thread.word(1) | LOCK_NB;
  if (thread.call() == SYS_fcntl) {
    if (thread.number(1) != F_SETLKW && thread.number(1) != F_OFD_SETLKW) return true;
    attempt = thread.number(1) == F_SETLKW ? F_SETLK : F_OFD_SETLK;
  }
  if (attempt == thread.word(1) || thread.execute({{1, attempt}}) != -EAGAIN) return true;
  thread.rewind();
  thread.has_call = false;
  begin(thread, after(thread, kLockRetry));
  return false;
}

bool Waits::transfer(Thread& thread, Descriptor file, short event) {
  const int descriptor = file.get(), mode = fcntl(descriptor, F_GETFL);
  const long call = thread.call();
  const int flags = call == SYS_recvfrom || call == SYS_sendto   ? thread.number(3)
                    : call == SYS_recvmsg || call == SYS_sendmsg ? thread.number(2)
                                                                 : 0;
  if ((mode & O_NONBLOCK) != 0 || (flags & MSG_DONTWAIT) != 0) return true;
  timeval limit{};
  socklen_t size = sizeof limit;
  getsockopt(descriptor, SOL_SOCKET, event == POLLIN ? SO_RCVTIMEO : SO_SNDTIMEO, &limit, &size);
  const Nanos time = limit.tv_sec * kSecond + limit.tv_usec * kMicro;
  Wait& wait = begin(thread, time == 0 ? kNever : after(thread, time));
  if (wait.events.empty()) watch(wait, std::move(file), event);
  if (!is_ready(wait) && !has_signal_to_read(thread)) {
    // After a signal the kernel decides whether the call is made again.
    return signals_of(thread).interrupting != 0 || ends_early(thread, -EAGAIN);
  }
  if (event == POLLIN) return true;
  // What does not fit makes a short write.
  fcntl(descriptor, F_SETFL, mode | O_NONBLOCK);
  thread.execute();
  fcntl(descriptor, F_SETFL, mode);
  return true;
}

}  // namespace litefs::sim
