// One thread under ptrace, while it is stopped: its system call, its memory and its descriptors. Only for x86-64.
#pragma once

#include <sys/user.h>

#include <array>
#include <cstring>
#include <optional>
#include <string>

#include "env/descriptor.h"
#include "world.h"

namespace litefs::sim {

std::string read_file(const std::string& path);
void write_file(const std::string& path, std::string_view content);
// Returns the thread that has stopped or ended. Throws if `running` sleeps in the kernel, where nothing can wake it.
pid_t await_status(pid_t which, pid_t running, int& status);

class Tracee {
 public:
  struct Change {
    int argument;
    uint64_t value;
  };
  struct Signals {
    uint64_t pending;
    uint64_t interrupting;  // those of them that would run a handler, or end the process
  };

  explicit Tracee(pid_t id);

  pid_t id() const { return id_; }
  std::string proc(const std::string& name) const { return "/proc/" + std::to_string(id_) + "/" + name; }

  // ---- the call, at its entry ----
  void fetch_call();
  long call() const { return static_cast<long>(registers_.orig_rax); }
  uint64_t word(int argument) const { return registers_.*kArguments.at(argument); }
  int number(int argument) const { return static_cast<int>(word(argument)); }
  uint64_t stack() const { return registers_.rsp; }
  // The kernel does not see the call.
  void answer(long result);
  // The kernel makes the call now, with those arguments changed. Returns the result, or minus errno.
  long execute(std::initializer_list<Change> changes = {});
  // After execute(): the thread will make the same call again.
  void rewind();

  void resume(int signal = 0) const;

  // ---- memory ----
  // Shorter than `count` where the memory ends.
  std::string bytes(uint64_t address, size_t count) const;
  std::string text(uint64_t address) const;
  template <class T>
  T read(uint64_t address) const {
    T value{};
    bytes(address, sizeof value).copy(reinterpret_cast<char*>(&value), sizeof value);
    return value;
  }
  void write_bytes(uint64_t address, std::string_view content) const;
  template <class T>
  void write(uint64_t address, const T& value) const {
    write_bytes(address, {reinterpret_cast<const char*>(&value), sizeof value});
  }

  // The thread's open file, in the simulator's table. Invalid if there is none.
  Descriptor borrow(int descriptor) const;
  // The path by which the simulator reaches what the thread means.
  std::string resolve(int directory, const std::string& path) const;
  Signals signals() const;

 private:
  using Register = unsigned long long user_regs_struct::*;
  static constexpr std::array<Register, 6> kArguments = {&user_regs_struct::rdi, &user_regs_struct::rsi,
                                                         &user_regs_struct::rdx, &user_regs_struct::r10,
                                                         &user_regs_struct::r8,  &user_regs_struct::r9};
  void store(const user_regs_struct& registers) const;

  pid_t id_;
  Descriptor handle_;
  user_regs_struct registers_{};
};

}  // namespace litefs::sim
