// An object that exists once in a process by nature, and anew in a forked one.
//
// A fork may copy a mutex that is held, so the child leaves its parent's object alone. No object is ever destroyed, as
// other threads may use it while the process ends.
//
// Thread rule: any thread. Several threads may each construct a T at once, of which one is kept.
#pragma once

#include <atomic>
#include <memory>
#include <type_traits>

#include "env/owned_descriptor.h"

namespace litefs {

// If T can be made from a `const T*`, that is the object from before the fork, or null.
template <class T>
T& per_process() {
  struct Made {
    explicit Made(const Made* parents) : value(make(parents ? &parents->value : nullptr)) {}
    static T make([[maybe_unused]] const T* parents) {
      if constexpr (std::is_constructible_v<T, const T*>) {
        return T(parents);
      } else {
        return T();
      }
    }
    const uint32_t generation = fork_generation();
    T value;
  };
  static constinit std::atomic<Made*> current{nullptr};
  Made* now = current.load();
  while (now == nullptr || now->generation != fork_generation()) {
    auto next = std::make_unique<Made>(now);
    if (current.compare_exchange_strong(now, next.get())) return next.release()->value;
  }
  return now->value;
}

}  // namespace litefs
