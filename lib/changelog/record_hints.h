// Bits of RecordHeader::flags that a reader may ignore. They are stored in the first byte of a record's extension area
// (record.h), and not with the other flags, of which a reader refuses unknown ones.
#pragma once

#include <cstdint>

namespace litefs {

inline constexpr uint32_t kHintShift = 24;
// The record is the result of a comparison, so replicas keep the previous state for a while.
inline constexpr uint32_t kHintRewrite = 1U << kHintShift;
// The record probably has damaged pages, so replicas keep the previous state for good.
inline constexpr uint32_t kHintDamage = 4U << kHintShift;
inline constexpr uint32_t kHints = kHintRewrite | kHintDamage;
// Only in that byte: RecordHeader::turn follows it.
inline constexpr uint8_t kExtensionHasTurn = 2;

}  // namespace litefs
