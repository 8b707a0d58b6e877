// What the parts of the simulator share: the seeded dice, the time, the machines, and the hash of all that happens.
// Thread rule: the simulator has one thread.
#pragma once

#include <xxhash.h>

#include <cerrno>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <system_error>

namespace litefs::sim {

using Nanos = int64_t;
inline constexpr Nanos kMicro = 1000;
inline constexpr Nanos kMilli = 1000 * kMicro;
inline constexpr Nanos kSecond = 1000 * kMilli;
inline constexpr Nanos kNever = INT64_MAX;

// The result of a system call that the simulator cannot do without.
template <class T>
T must(T result, const char* what) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), what);
  return result;
}

class Dice {
 public:
  // Each use has its own stream, so that one more throw in it leaves the others as they are.
  Dice(uint64_t seed, std::string_view use) : key_(XXH3_64bits_withSeed(use.data(), use.size(), seed)) {}

  uint64_t next() {
    ++throws_;
    return XXH3_64bits_withSeed(&throws_, sizeof throws_, key_);
  }
  size_t below(size_t end) { return next() % end; }
  bool one_in(uint64_t count) { return count != 0 && below(count) == 0; }
  int64_t between(int64_t least, int64_t most) { return least + static_cast<int64_t>(below(most - least + 1)); }
  template <class T>
  T among(std::initializer_list<T> values) {
    return values.begin()[below(values.size())];
  }
  std::string bytes(size_t count) {
    std::string made(count, 0);
    for (char& byte : made) byte = static_cast<char>(next());
    return made;
  }

 private:
  uint64_t key_;
  uint64_t throws_ = 0;
};

// A machine's clocks, as functions of the true time.
class Clocks {
 public:
  Nanos monotonic(Nanos now) const { return shown_ + scaled(now - since_, kMillion + drift_ppm_, kMillion); }
  Nanos wall(Nanos now) const { return monotonic(now) + wall_offset_; }
  // The true time at which the monotonic clock has reached that value.
  Nanos moment_of(Nanos value) const {
    return value == kNever ? kNever : since_ + scaled(value - shown_, kMillion, kMillion + drift_ppm_) + 2;
  }

  void step_wall(Nanos by) { wall_offset_ += by; }
  void drift(Nanos now, int64_t ppm) {
    shown_ = monotonic(now);
    since_ = now;
    drift_ppm_ = ppm;
  }
  void reboot(Nanos now) {
    wall_offset_ = wall(now) - kBootTakes;
    shown_ = kBootTakes;
    since_ = now;
  }

 private:
  static constexpr int64_t kMillion = 1'000'000;
  static constexpr Nanos kBootTakes = 5 * kSecond;
  static Nanos scaled(Nanos time, int64_t times, int64_t over) {
    return time / over * times + time % over * times / over;
  }

  Nanos since_ = 0;
  Nanos shown_ = 1000 * kSecond;
  Nanos wall_offset_ = 1'893'456'000 * kSecond - shown_;  // 2030-01-01
  int64_t drift_ppm_ = 0;
};

enum class FaultKind { kNone, kError, kKill, kPowerCut, kBlackout };

// It strikes after so many calls on which it could.
struct Fault {
  FaultKind kind = FaultKind::kNone;
  int64_t calls_before = 0;
  int64_t times = 1;
  int error = 0;
};

// A machine's threads run only in the first part of each period.
struct Quota {
  Nanos runs_for = 1;
  Nanos period = 1;

  // The first moment from `now` on at which they may run.
  Nanos next_run(Nanos now) const {
    if (runs_for == 0) return kNever;
    return now % period < runs_for ? now : now - now % period + period;
  }
};

struct Machine {
  std::string name;  // empty: the operator's, which has no faults
  Clocks clocks;
  Fault fault;
  Quota quota;
  Nanos extra_sync_time = 0;
  bool has_hung_disk = false;
  int64_t strikes = 0;
  int boots = 0;
  bool has_power = true;

  bool is_operator() const { return name.empty(); }
};

struct World {
  explicit World(uint64_t seed_of_all) : seed(seed_of_all) {}

  Machine& machine(const std::string& name) {
    Machine& found = machines[name];
    found.name = name;
    return found;
  }
  void trace(const void* bytes, size_t count) { hash = XXH3_64bits_withSeed(bytes, count, hash); }

  const uint64_t seed;
  Nanos now = 0;
  uint64_t hash = 0;
  bool has_stalls = true;  // of single threads, at random
  std::map<std::string, Machine> machines;
};

}  // namespace litefs::sim
