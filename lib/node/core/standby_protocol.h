// What a node and the guard of an application say to each other (docs/internals/architecture.md section 10).
//
// The guard connects to kStandbySocketName in the data directory. Applications outlive upgrades of their node, so these
// lines never change, and unknown ones are ignored. MS is a deadline by the node's CLOCK_BOOTTIME, from which on the
// application must not run.
//
//   guard   standby 1 TIMEOUT_MS    the application's stop may take so long
//   node    run MS                  the application is to run; repeated at each renewal of the lease
//   node    stop MS                 the application is to end; repeated likewise
//   guard   failing                 the application fails again and again
//   guard   clock GUARD_MS          asks for the node's time, as the two may be in different time namespaces
//   node    clock GUARD_MS NODE_MS
//   node    freeze MAX_MS CLUSTER   before the first `run`: for so long after a deadline the application may stay
//                                   frozen, and a later deadline thaws it. Without this line it is killed
//   guard   frozen MS               the application is frozen, and MS is the last deadline that the guard has heard
//   guard   preparing               a command before the application's own starts, such as a migration
//   guard   starting                the application's own command starts
//   guard   report JSON             for the status alone: a RunReport (node/incidents/application_record.h)
//
// The guard hangs up when the application has ended, also after the node's death, and connects again for the next run.
#pragma once

#include <string_view>

namespace litefs {

inline constexpr const char* kStandbySocketName = "standby.sock";
inline constexpr std::string_view kStandbyHello = "standby 1 ";
inline constexpr std::string_view kStandbyRun = "run ";
inline constexpr std::string_view kStandbyStop = "stop ";
inline constexpr std::string_view kStandbyFailing = "failing";
inline constexpr std::string_view kStandbyClock = "clock ";
inline constexpr std::string_view kStandbyFreeze = "freeze ";
inline constexpr std::string_view kStandbyFrozen = "frozen ";
inline constexpr std::string_view kStandbyPreparing = "preparing";
inline constexpr std::string_view kStandbyStarting = "starting";
inline constexpr std::string_view kStandbyReport = "report ";

}  // namespace litefs
