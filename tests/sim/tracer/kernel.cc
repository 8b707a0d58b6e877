#include "kernel.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/time.h>

#include <csignal>
#include <iostream>
#include <iterator>
#include <sstream>

#include "calls.h"

namespace litefs::sim {
namespace {

using Outcome = Kernel::Outcome;

constexpr size_t kTracedBytesMax = 8192;
constexpr uint64_t kBelowRedZone = 512;
constexpr size_t kDeviceBytes = 1024;
constexpr uint64_t kTwoProcessors = 3;

Outcome unless_waiting(bool goes_on) { return goes_on ? Outcome::kGoesOn : Outcome::kWaits; }

}  // namespace

Kernel::Kernel(World& world, Processes& processes, std::string scratch)
    : world_(world),
      processes_(processes),
      scratch_(std::move(scratch)),
      waits_(world, processes),
      files_(world, waits_),
      network_(world),
      entropy_(world.seed, "entropy") {}

std::vector<long> Kernel::untraced_calls() {
  return {SYS_close,     SYS_mmap,        SYS_munmap,    SYS_mprotect,   SYS_brk,          SYS_madvise,
          SYS_mremap,    SYS_lseek,       SYS_ioctl,     SYS_getpid,     SYS_gettid,       SYS_rt_sigprocmask,
          SYS_getuid,    SYS_geteuid,     SYS_getgid,    SYS_getegid,    SYS_rt_sigaction, SYS_rt_sigreturn,
          SYS_epoll_ctl, SYS_getdents64,  SYS_readlink,  SYS_readlinkat, SYS_access,       SYS_getcwd,
          SYS_prctl,     SYS_arch_prctl,  SYS_prlimit64, SYS_rseq,       SYS_dup2,         SYS_set_robust_list,
          SYS_fchown,    SYS_sigaltstack, SYS_fchmod,    SYS_capget,     SYS_capset,       SYS_set_tid_address};
}

Outcome Kernel::perform(Thread& thread) {
  switch (thread.call()) {
    case SYS_clock_gettime:
    case SYS_gettimeofday:
    case SYS_time: tell_time(thread); return Outcome::kGoesOn;
    case SYS_getrandom:
      thread.write_bytes(thread.word(0), entropy_.bytes(thread.word(1)));
      thread.answer(static_cast<long>(thread.word(1)));
      return Outcome::kUnrelated;
    case SYS_getrusage:
      thread.write(thread.word(1), rusage{});
      thread.answer(0);
      return Outcome::kGoesOn;
    case SYS_sched_getaffinity:
      thread.write(thread.word(2), kTwoProcessors);
      thread.answer(sizeof kTwoProcessors);
      return Outcome::kUnrelated;
    case SYS_futex: return unless_waiting(waits_.futex(thread));
    case SYS_nanosleep:
    case SYS_clock_nanosleep:
    case SYS_pause: return unless_waiting(waits_.sleep(thread));
    case SYS_poll:
    case SYS_ppoll: return unless_waiting(waits_.poll(thread));
    case SYS_epoll_wait:
    case SYS_epoll_pwait: return unless_waiting(waits_.epoll(thread));
    case SYS_rt_sigtimedwait: return unless_waiting(waits_.signal(thread));
    case SYS_wait4:
    case SYS_waitid: return unless_waiting(waits_.child(thread));
    case SYS_fcntl:
    case SYS_flock:
      if (const std::optional<Outcome> struck = strike(thread, nullptr)) return *struck;
      if (thread.call() == SYS_fcntl && thread.number(1) == F_SETLEASE) files_.set_lease(thread);
      return unless_waiting(waits_.lock(thread));
    case SYS_pread64:
    case SYS_preadv:
      return thread.machine().fault.kind == FaultKind::kNone ? Outcome::kGoesOn : on_descriptor(thread, 0, 0);
    case SYS_read:
    case SYS_readv:
    case SYS_recvfrom:
    case SYS_recvmsg:
    case SYS_accept:
    case SYS_accept4: return on_descriptor(thread, 0, POLLIN);
    case SYS_write:
    case SYS_writev:
    case SYS_pwrite64:
    case SYS_pwritev:
    case SYS_sendto:
    case SYS_sendmsg:
    case SYS_sendfile: return on_descriptor(thread, 0, POLLOUT);
    case SYS_fstat:
    case SYS_ftruncate:
    case SYS_fallocate:
    case SYS_fsync:
    case SYS_fdatasync: return on_descriptor(thread, 0, 0);
    case SYS_copy_file_range: return on_descriptor(thread, 2, 0);
    case SYS_msync:
      return (thread.number(2) & MS_SYNC) == 0 ? Outcome::kGoesOn : on_file(thread, files_.on_mapping(thread));
    case SYS_socket:
    case SYS_bind:
    case SYS_connect:
    case SYS_getsockname:
    case SYS_getpeername:
    case SYS_getsockopt:
    case SYS_setsockopt: network_.perform(thread); return Outcome::kGoesOn;
    case SYS_kill:
    case SYS_tgkill: return send_signal(thread);
    case kSwitchCall:
    case SYS_sched_yield: thread.answer(0); return Outcome::kYields;
    case kControlCall: thread.answer(control(thread.text(thread.word(0)))); return Outcome::kGoesOn;
    case SYS_timer_create:
    case SYS_timerfd_create:
    case SYS_setitimer:
    case SYS_alarm:
    case SYS_select:
    case SYS_pselect6:
    case SYS_syncfs: throw std::runtime_error("system call " + std::to_string(thread.call()) + " is not simulated");
    default:
      if (const std::optional<FileCall> call = files_.on_path(thread)) return on_file(thread, call);
      return thread.call() == SYS_openat ? open_stand_in(thread) : Outcome::kUnrelated;
  }
}

Outcome Kernel::on_descriptor(Thread& thread, int argument, short event) {
  Descriptor borrowed = thread.borrow(thread.number(argument));
  struct stat file {};
  if (fstat(borrowed.get(), &file) != 0) return Outcome::kGoesOn;
  const std::optional<FileCall> call = files_.on_descriptor(thread, thread.number(argument), file);
  if (!call && (event == 0 || S_ISREG(file.st_mode) || S_ISCHR(file.st_mode))) return Outcome::kUnrelated;
  if (thread.call() == SYS_write || thread.call() == SYS_pwrite64 || thread.call() == SYS_sendto) {
    const std::string bytes = thread.bytes(thread.word(1), std::min<size_t>(thread.word(2), kTracedBytesMax));
    world_.trace(bytes.data(), bytes.size());
    // The nodes' logs go to the story's own output too, so that all is in one order.
    if (call && thread.number(0) == STDERR_FILENO) std::cout << thread.machine().name << ' ' << bytes << std::flush;
  }
  // A borrowed file would outlive its process.
  if (call || thread.machine().fault.kind != FaultKind::kNone) borrowed.reset();
  if (call) return on_file(thread, call);
  if (const std::optional<Outcome> struck = strike(thread, nullptr)) return *struck;
  if (!borrowed.valid()) borrowed = thread.borrow(thread.number(argument));
  return unless_waiting(waits_.transfer(thread, std::move(borrowed), event));
}

Outcome Kernel::on_file(Thread& thread, const std::optional<FileCall>& call) {
  if (!call) return Outcome::kUnrelated;
  if (const std::optional<Outcome> struck = strike(thread, &*call)) return *struck;
  return unless_waiting(files_.perform(thread, *call));
}

Outcome Kernel::open_stand_in(Thread& thread) {
  const std::string path = thread.text(thread.word(1));
  std::string content;
  if (path == "/dev/urandom" || path == "/dev/random") content = entropy_.bytes(kDeviceBytes);
  if (path == "/proc/stat") content = "cpu 0\nprocs_blocked 0\n";
  if (path == "/proc/diskstats" || path == "/proc/locks") content = "\n";
  if (path == "/proc/thread-self/schedstat") content = "0 0 0\n";
  if (path == "/proc/self/statm") content = "2000 1000 0 0 0 0 0\n";
  if (path == "/proc/sys/kernel/random/boot_id") {
    Dice dice(thread.machine().boots, thread.machine().name);
    content = "00000000-0000-4000-8000-000000000000\n";
    for (char& digit : content) digit = digit == '0' ? "0123456789abcdef"[dice.below(16)] : digit;
  }
  if (content.empty()) return Outcome::kUnrelated;
  write_file(scratch_, content);
  const uint64_t address = thread.stack() - kBelowRedZone;
  thread.write_bytes(address, {scratch_.c_str(), scratch_.size() + 1});
  thread.execute({{1, address}});
  unlink(scratch_.c_str());
  return Outcome::kUnrelated;
}

void Kernel::tell_time(Thread& thread) const {
  const Clocks& clocks = thread.machine().clocks;
  const long call = thread.call();
  const bool is_wall =
      call != SYS_clock_gettime || thread.number(0) == CLOCK_REALTIME || thread.number(0) == CLOCK_REALTIME_COARSE;
  const Nanos time = is_wall ? clocks.wall(world_.now) : clocks.monotonic(world_.now);
  if (call == SYS_clock_gettime) thread.write(thread.word(1), timespec{time / kSecond, time % kSecond});
  if (call == SYS_gettimeofday) thread.write(thread.word(0), timeval{time / kSecond, time % kSecond / kMicro});
  if (call == SYS_time) thread.write(thread.word(0), time_t{time / kSecond});
  thread.answer(call == SYS_time ? time / kSecond : 0);
}

Outcome Kernel::send_signal(Thread& thread) {
  const pid_t sender = thread.id(), target = thread.number(0);
  const int signal = thread.number(thread.call() == SYS_kill ? 1 : 2);
  std::vector<std::shared_ptr<Process>> targets;
  for (const auto& [id, each] : processes_.threads()) {
    if (id == each.process->id && (id == target || getpgid(id) == -target)) targets.push_back(each.process);
  }
  if (signal == SIGKILL || signal == SIGSTOP || signal == SIGCONT) {
    thread.answer(0);
  } else {
    thread.execute();
  }
  for (const std::shared_ptr<Process>& process : targets) {
    if (signal == SIGKILL) {
      processes_.kill(process->id);
    } else if (signal == SIGSTOP || signal == SIGCONT) {
      process->is_frozen = signal == SIGSTOP;
    } else {
      processes_.tell_of_signal(process->id);
    }
  }
  return processes_.find(sender) ? Outcome::kGoesOn : Outcome::kEnded;
}

std::optional<Outcome> Kernel::strike(Thread& thread, const FileCall* call) {
  Machine& machine = thread.machine();
  const Fault fault = machine.fault;
  if (fault.kind == FaultKind::kNone || thread.wait) return {};
  if (fault.kind == FaultKind::kError &&
      (!call || &call->disk->machine() != &machine || !call->may_fail_with(fault.error))) {
    return {};
  }
  if (machine.fault.calls_before-- > 0) return {};
  if (--machine.fault.times <= 0) machine.fault = {};
  ++machine.strikes;
  if (fault.kind == FaultKind::kError) {
    thread.answer(-fault.error);
    return Outcome::kGoesOn;
  }
  if (fault.kind == FaultKind::kKill) processes_.kill(thread.process->id);
  if (fault.kind == FaultKind::kPowerCut) cut_power(machine);
  if (fault.kind == FaultKind::kBlackout) {
    for (auto& [name, each] : world_.machines) {
      if (!each.is_operator()) cut_power(each);
    }
  }
  return Outcome::kEnded;
}

void Kernel::cut_power(Machine& machine) {
  network_.lose_power(machine);
  std::set<pid_t> victims;
  for (const auto& [id, thread] : processes_.threads()) {
    if (&thread.machine() == &machine) victims.insert(thread.process->id);
  }
  for (const pid_t victim : victims) {
    if (processes_.find(victim)) processes_.kill(victim);
  }
  files_.cut_power(machine);
  machine.clocks.reboot(world_.now);
  machine.has_power = false;
  ++machine.boots;
}

// The commands, each with a machine's name:
//   disk MACHINE PATH MAY_LOSE_POWER    the tmpfs that is mounted there is the machine's
//   link MACHINE TO MILLISECONDS        the delay in that direction; 0 is the usual one, and -1 a cut
//   reset MACHINE                       ends its connections
//   step MACHINE SECONDS                moves its wall clock
//   drift MACHINE PPM                   its clocks run so much faster
//   leap - SECONDS                      so much time passes everywhere, at once
//   fault MACHINE KIND CALLS TIMES      after so many calls: none, eio, enospc, erofs, kill, power, or blackout for all
//   quota MACHINE RUN_MS PERIOD_MS      it runs only for so long in each period
//   syncs MACHINE MILLISECONDS          each sync on its disk takes so much longer
//   hang MACHINE 1|0                    its writes and syncs wait, or go on
//   no-stalls -                         no more threads stall at random
//   strikes MACHINE                     returns how often faults have struck it
//   power MACHINE                       cuts its power now
long Kernel::control(const std::string& command) {
  static const std::map<std::string, Fault> kFaults = {{"none", {}},
                                                       {"eio", {.kind = FaultKind::kError, .error = EIO}},
                                                       {"enospc", {.kind = FaultKind::kError, .error = ENOSPC}},
                                                       {"erofs", {.kind = FaultKind::kError, .error = EROFS}},
                                                       {"kill", {.kind = FaultKind::kKill}},
                                                       {"power", {.kind = FaultKind::kPowerCut}},
                                                       {"blackout", {.kind = FaultKind::kBlackout}}};
  std::istringstream words(command);
  const auto word = [&] { return *std::istream_iterator<std::string>(words); };
  const std::string verb = word(), name = word();
  Machine& machine = world_.machine(name == "-" ? "" : name);
  if (verb == "disk") {
    const std::string path = word();
    files_.add_disk(path, machine, word() == "1");
  } else if (verb == "link") {
    const Machine& to = world_.machine(word());
    const int64_t delay_ms = std::stoll(word());
    network_.set_delay(machine, to, delay_ms < 0 ? kNever : delay_ms * kMilli);
  } else if (verb == "reset") {
    network_.reset_connections(machine);
  } else if (verb == "step") {
    machine.clocks.step_wall(std::stoll(word()) * kSecond);
  } else if (verb == "drift") {
    machine.clocks.drift(world_.now, std::stoll(word()));
  } else if (verb == "leap") {
    world_.now += std::stoll(word()) * kSecond;
  } else if (verb == "fault") {
    machine.fault = kFaults.at(word());
    words >> machine.fault.calls_before >> machine.fault.times;
  } else if (verb == "quota") {
    machine.quota = {.runs_for = std::stoll(word()) * kMilli, .period = std::stoll(word()) * kMilli};
  } else if (verb == "syncs") {
    machine.extra_sync_time = std::stoll(word()) * kMilli;
  } else if (verb == "hang") {
    machine.has_hung_disk = word() == "1";
  } else if (verb == "no-stalls") {
    world_.has_stalls = false;
  } else if (verb == "power") {
    cut_power(machine);
  } else if (verb != "strikes") {
    throw std::runtime_error("'" + command + "' is no command");
  }
  return machine.strikes;
}

}  // namespace litefs::sim
