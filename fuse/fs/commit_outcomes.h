// What has become of each thread's last commit that failed: the content of the file .outcome.
//
// SQLite reports a commit that was refused, and one that may still come about, with the same code. Most languages give
// an application nothing but that code. So the thread that has committed asks here. "unknown" is never wrong, and is
// the answer to everybody of whom no refusal is known: a thread that asks twice, one in another PID namespace, and one
// whose commit has failed on an earlier mount.
//
// Thread rule: any thread.
#pragma once

#include <sys/types.h>

#include <string_view>
#include <unordered_map>

#include "base/mutex.h"
#include "base/result.h"
#include "sqlite/file_name.h"

namespace litefs {

class CommitOutcomes {
 public:
  static constexpr std::string_view kFile = ".outcome";
  static constexpr std::string_view kRefused = "refused\n";
  static constexpr std::string_view kUnknown = "unknown\n";
  static_assert(kRefused.size() == kUnknown.size());
  // Beyond so many threads that have not asked, those whose commits were refused are forgotten.
  static constexpr size_t kThreadsMax = 4096;

  // A request of this thread to change `file` has been refused. Only a WAL and a journal end a transaction.
  void failed(pid_t thread, const FileName& file, const Error& why);
  // A commit of this thread has passed.
  void passed(pid_t thread);
  std::string_view take(pid_t thread);

 private:
  Mutex mutex_;
  std::unordered_map<pid_t, bool> is_refused_ GUARDED_BY(mutex_);
};

}  // namespace litefs
