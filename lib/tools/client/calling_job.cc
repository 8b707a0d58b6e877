#include "tools/client/calling_job.h"

#include <unistd.h>

#include "env/clock.h"
#include "env/process.h"

namespace litefs {

std::optional<std::string> find_job_older_than(int64_t age_ms) {
  const int64_t then_ms = system_clock()->boottime_ms() - age_ms;
  bool has_run_program = false;
  for (ProcessStat process = process_stat("/proc/self"); process.start_ticks > 0;
       process = process_stat("/proc/" + std::to_string(process.parent))) {
    if (process.start_ticks * 1000 / sysconf(_SC_CLK_TCK) <= then_ms)
      return machine_hostname() + "-" + std::to_string(process.pid) + "-" + std::to_string(process.start_ticks);
    has_run_program = has_run_program || process.faults_of_children != 0;  // each program has some
    if (has_run_program && (process.pid == process.session || process.pid == 1)) return std::nullopt;
  }
  return "";
}

}  // namespace litefs
