// Sizes and durations, rounded for people. Thread rule: any thread.
#pragma once

#include <cstdint>
#include <string>

namespace litefs {

// "1.5 GB", "512 KB", "0 B": three digits at most before the unit.
std::string size_text(uint64_t bytes);
// "12 ms", "3.4 s", "5 min", "2 h 10 min", "3 d".
std::string duration_text(int64_t ms);

}  // namespace litefs
