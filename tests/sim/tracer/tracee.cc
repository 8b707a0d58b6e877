#include "tracee.h"

#include <fcntl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include <csignal>

namespace litefs::sim {
namespace {

constexpr int kPidfdThread = O_EXCL;  // since Linux 6.9
constexpr int kSyscallBytes = 2;

constexpr uint64_t bit(int signal) { return uint64_t{1} << (signal - 1); }

iovec remote(uint64_t address, size_t count) {
  return {reinterpret_cast<void*>(address), count};  // NOLINT(performance-no-int-to-ptr): another process's address
}

}  // namespace

std::string read_file(const std::string& path) {
  const Descriptor file(must(open(path.c_str(), O_RDONLY | O_CLOEXEC), path.c_str()));
  std::string content;
  std::array<char, 1 << 16> part;
  while (const ssize_t count = must(read(file.get(), part.data(), part.size()), path.c_str())) {
    content.append(part.data(), count);
  }
  return content;
}

void write_file(const std::string& path, std::string_view content) {
  const Descriptor file(must(open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644), path.c_str()));
  while (!content.empty()) content.remove_prefix(must(write(file.get(), content.data(), content.size()), path.c_str()));
}

// main() has a timer interrupt this wait now and then.
pid_t await_status(pid_t which, pid_t running, int& status) {
  for (int sleeps = 0;;) {
    const pid_t found = waitpid(which, &status, __WALL);
    if (found >= 0 || errno != EINTR) return must(found, "waitpid");
    const std::string place = "/proc/" + std::to_string(running);
    sleeps = read_file(place + "/status").contains("State:\tS") ? sleeps + 1 : 0;
    if (sleeps == 3) throw std::runtime_error("a wait is not simulated: system call " + read_file(place + "/syscall"));
  }
}

Tracee::Tracee(pid_t id)
    : id_(id),
      handle_(static_cast<int>(must(syscall(SYS_pidfd_open, id, kPidfdThread), "pidfd_open, which needs Linux 6.9"))) {}

void Tracee::fetch_call() { must(ptrace(PTRACE_GETREGS, id_, nullptr, &registers_), "PTRACE_GETREGS"); }

void Tracee::store(const user_regs_struct& registers) const {
  must(ptrace(PTRACE_SETREGS, id_, nullptr, &registers), "PTRACE_SETREGS");
}

void Tracee::answer(long result) {
  user_regs_struct skipped = registers_;
  skipped.orig_rax = ~0ULL;
  skipped.rax = static_cast<uint64_t>(result);
  store(skipped);
}

long Tracee::execute(std::initializer_list<Change> changes) {
  user_regs_struct changed = registers_;
  for (const Change& change : changes) changed.*kArguments.at(change.argument) = change.value;
  if (changes.size() != 0) store(changed);
  must(ptrace(PTRACE_SYSCALL, id_, nullptr, nullptr), "PTRACE_SYSCALL");
  int status = 0;
  await_status(id_, id_, status);
  if (!WIFSTOPPED(status) || WSTOPSIG(status) != (SIGTRAP | 0x80)) throw std::runtime_error("a call has not returned");
  must(ptrace(PTRACE_GETREGS, id_, nullptr, &changed), "PTRACE_GETREGS");
  registers_.rax = changed.rax;
  // The caller counts on its registers.
  if (changes.size() != 0) store(registers_);
  return static_cast<long>(registers_.rax);
}

void Tracee::rewind() {
  registers_.rax = registers_.orig_rax;
  registers_.rip -= kSyscallBytes;
  store(registers_);
}

void Tracee::resume(int signal) const { must(ptrace(PTRACE_CONT, id_, nullptr, long{signal}), "PTRACE_CONT"); }

std::string Tracee::bytes(uint64_t address, size_t count) const {
  std::string content(count, 0);
  const iovec here{content.data(), count}, there = remote(address, count);
  content.resize(std::max<ssize_t>(process_vm_readv(id_, &here, 1, &there, 1, 0), 0));
  return content;
}

std::string Tracee::text(uint64_t address) const {
  constexpr size_t kStep = 256;
  std::string content;
  for (;;) {
    const std::string part = bytes(address + content.size(), kStep - (address + content.size()) % kStep);
    content += part.c_str();
    if (part.empty() || part.contains('\0')) return content;
  }
}

void Tracee::write_bytes(uint64_t address, std::string_view content) const {
  const iovec here{const_cast<char*>(content.data()), content.size()}, there = remote(address, content.size());
  if (address != 0) must(process_vm_writev(id_, &here, 1, &there, 1, 0), "writing a thread's memory");
}

Descriptor Tracee::borrow(int descriptor) const {
  return Descriptor(static_cast<int>(syscall(SYS_pidfd_getfd, handle_.get(), descriptor, 0)));
}

std::string Tracee::resolve(int directory, const std::string& path) const {
  for (const std::string_view own : {"/proc/self/", "/proc/thread-self/"}) {
    if (path.starts_with(own)) return proc(path.substr(own.size()));
  }
  if (path.starts_with('/')) return path;
  return proc(directory == AT_FDCWD ? "cwd" : "fd/" + std::to_string(directory)) + (path.empty() ? "" : "/" + path);
}

Tracee::Signals Tracee::signals() const {
  const std::string status = read_file(proc("status"));
  const auto mask = [&](const char* name) { return std::stoull(status.substr(status.find(name) + 8, 16), {}, 16); };
  const uint64_t pending = mask("SigPnd:") | mask("ShdPnd:");
  const uint64_t harmless = (bit(SIGCHLD) | bit(SIGCONT) | bit(SIGWINCH) | bit(SIGURG)) & ~mask("SigCgt:");
  return {pending, pending & ~(mask("SigBlk:") | mask("SigIgn:") | harmless)};
}

}  // namespace litefs::sim
