#include "scheduler.h"

#include <fcntl.h>
#include <sys/mman.h>

namespace litefs::sim {
namespace {

// Each call takes some time, which ends every spin on a clock.
constexpr Nanos kCallTakesMax = 8 * kMicro;
constexpr uint64_t kCallsMax = 30'000'000;
constexpr int64_t kClockReadsMax = 12;

SharedPage* map_page() {
  write_file(kSharedPagePath, std::string(sizeof(SharedPage), 0));
  const Descriptor file(must(open(kSharedPagePath, O_RDWR), kSharedPagePath));
  void* const place = mmap(nullptr, sizeof(SharedPage), PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
  must(place == MAP_FAILED ? -1 : 0, "mmap");
  return static_cast<SharedPage*>(place);
}

}  // namespace

Scheduler::Scheduler(World& world, Processes& processes, Kernel& kernel, std::ostream* steps)
    : world_(world),
      processes_(processes),
      kernel_(kernel),
      steps_(steps),
      dice_(world.seed, "scheduler"),
      switch_one_in_(dice_.among({3, 10, 50, 400})),
      stall_one_in_(dice_.among({0, 20'000, 3000, 600})),
      switch_one_lock_in_(dice_.among({30, 300, 300, 10'000})),
      page_(map_page()) {}

int Scheduler::run() {
  while (!processes_.exit_status()) give_turn(choose());
  return *processes_.exit_status();
}

void Scheduler::give_turn(Thread& thread) {
  const pid_t id = thread.id();
  for (;;) {
    Kernel::Outcome outcome = Kernel::Outcome::kUnrelated;
    if (thread.has_call) outcome = kernel_.perform(thread);
    if (outcome == Kernel::Outcome::kWaits || outcome == Kernel::Outcome::kEnded) return;
    if (outcome != Kernel::Outcome::kUnrelated) count_call(thread);
    // Not while a program loads its libraries, which differ between real machines.
    fill_page(thread, outcome != Kernel::Outcome::kUnrelated && !thread.machine().is_operator());
    processes_.advance(thread);
    if (!processes_.find(id) || thread.is_suspended || thread.process->is_frozen) return;
    if (outcome == Kernel::Outcome::kUnrelated) continue;
    if (thread.machine().quota.next_run(world_.now) > world_.now) return;
    if (world_.has_stalls && !thread.machine().is_operator() && dice_.one_in(stall_one_in_)) {
      thread.stalled_until = world_.now + dice_.between(1, dice_.among({2 * kMilli, 20 * kMilli, 300 * kMilli}));
      return;
    }
    if (outcome == Kernel::Outcome::kYields || dice_.one_in(switch_one_in_)) return;
  }
}

void Scheduler::count_call(const Thread& thread) {
  if (++call_count_ == kCallsMax) throw std::runtime_error("the story does not end");
  world_.now += dice_.between(1, kCallTakesMax);
  const std::array<int64_t, 3> step = {world_.now, thread.id(), thread.call()};
  world_.trace(step.data(), sizeof step);
  if (steps_) {
    *steps_ << world_.now << ' ' << thread.machine().name << ':' << thread.process->id << '/' << thread.id() << " call "
            << thread.call() << ' ' << thread.number(0) << " trace " << world_.hash << '\n';
  }
}

void Scheduler::fill_page(const Thread& thread, bool may_switch) {
  const Clocks& clocks = thread.machine().clocks;
  *page_ = {clocks.monotonic(world_.now), clocks.wall(world_.now), kClockReadsMax,
            may_switch ? static_cast<int64_t>(dice_.below(switch_one_lock_in_)) : INT64_MAX};
}

Thread& Scheduler::choose() {
  for (;;) {
    Nanos next = kernel_.network().carry();
    events_.clear();
    watchers_.clear();
    ready_.clear();
    for (auto& [id, thread] : processes_.threads()) {
      if (thread.process->is_frozen || thread.is_suspended) continue;
      if (const Nanos next_run = thread.machine().quota.next_run(world_.now); next_run > world_.now) {
        next = std::min(next, next_run);
        continue;
      }
      const bool waits = thread.wait && !thread.wait->has_news;
      const Nanos due = waits ? thread.machine().clocks.moment_of(thread.wait->deadline) : thread.stalled_until;
      if (due <= world_.now) {
        ready_.push_back(&thread);
        continue;
      }
      next = std::min(next, due);
      if (!waits) continue;
      events_.insert(events_.end(), thread.wait->events.begin(), thread.wait->events.end());
      watchers_.resize(events_.size(), &thread);
    }
    const bool has_events = ::poll(events_.data(), events_.size(), 0) > 0;
    for (size_t i = 0; has_events && i < events_.size(); ++i) {
      if (events_[i].revents != 0 && (ready_.empty() || ready_.back() != watchers_[i])) ready_.push_back(watchers_[i]);
    }
    if (!ready_.empty()) return *ready_[dice_.below(ready_.size())];
    if (next == kNever) throw std::runtime_error("all threads wait for ever");
    world_.now = next;
  }
}

}  // namespace litefs::sim
