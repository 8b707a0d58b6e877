// What all plain files of a node have in common: the settings of `litefs serve`, and two limits that they share.
// Thread rule: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

namespace litefs {

// While the result lives, a static application begins no transaction without a WAL. The result may be null.
using HoldTransactions = std::function<std::shared_ptr<void>()>;

struct PlainFiles {
  bool switches_to_wal = true;
  uint64_t wal_bytes_max = 0;
  HoldTransactions hold_transactions{};
  std::atomic<int64_t> holds_again_ns{0};  // until then not for a file that stays locked, as a hold has been in vain
  std::atomic<int64_t> parking_places{0};  // for so many more evicted databases (parking.h)
  std::atomic<bool> has_told_of_places{false};
};

}  // namespace litefs
