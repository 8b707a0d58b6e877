// Finds out from /proc whether the job that has called this command was running at some time in the past.
//
// Nothing marks a process as a job. In `import && litefs sync` it is the shell, which may be several processes above
// the command: `timeout` and `sudo` come between, and begin a process group or a session of their own. So each ancestor
// counts, up to the leader of a session in which some program has run before the command, as under cron or systemd.
//
// Thread rule: any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace litefs {

// Names the nearest process, from this one upward, that is at least `age_ms` old. No other process has that name.
// Nothing: the job is younger. Empty: the job cannot be seen, as under `docker exec`.
std::optional<std::string> find_job_older_than(int64_t age_ms);

}  // namespace litefs
