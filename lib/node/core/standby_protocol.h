// What a node and the guard of an application say to each other (docs/internals/architecture.md section 10).
//
// The guard connects to kStandbySocketName in the data directory. Applications outlive upgrades of their node, so these
// lines never change, and unknown ones are ignored. MS is a time of CLOCK_BOOTTIME, at which the application is killed.
//
//   guard   standby 1 TIMEOUT_MS   its first line: the application's stop may take so long
//   node    run MS                 the application is to run; repeated at each renewal of the lease
//   node    stop MS                the application is to end; repeated likewise
//   guard   failing                the application fails again and again
//
// The guard hangs up when the application has ended, and connects again for the next run.
#pragma once

#include <string_view>

namespace litefs {

inline constexpr const char* kStandbySocketName = "standby.sock";
inline constexpr std::string_view kStandbyHello = "standby 1 ";
inline constexpr std::string_view kStandbyRun = "run ";
inline constexpr std::string_view kStandbyStop = "stop ";
inline constexpr std::string_view kStandbyFailing = "failing";

}  // namespace litefs
