#include "tools/backup/store_trial.h"

#include <future>
#include <system_error>
#include <thread>

#include "base/unit_text.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kStoreChecksMax{300'000};
constexpr std::chrono::milliseconds kScratchRemovalMax{90'000};
constexpr std::chrono::seconds kCancelledTrialMax{10};
constexpr std::chrono::milliseconds kStoreTrialPoll{50};

// Also takes the warnings that a store would write into a node's log. Thread rule: any thread.
class StoreFindings final : public LogSink {
 public:
  void write(LogLevel /*level*/, std::string_view line) override {
    add({StoreFinding::Level::kWarning, std::string(line), "mend that, or a node will log the same warning", "store"});
  }
  void add(const StoreFinding& finding) {
    MutexLock lock(mutex_);
    for (const StoreFinding& known : findings_) {
      if (known.check == finding.check && known.what == finding.what) return;
    }
    findings_.push_back(finding);
  }
  std::vector<StoreFinding> all() {
    MutexLock lock(mutex_);
    return findings_;
  }

 private:
  Mutex mutex_;  // a leaf
  std::vector<StoreFinding> findings_ GUARDED_BY(mutex_);
};

// The working thread shares this, because a thread that hangs in a file system outlives the trial.
struct StoreTrial {
  explicit StoreTrial(Options given) : options(std::move(given)) {}

  const Options options;
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::unique_ptr<Clock> clock = system_clock();
  const std::unique_ptr<Random> random = system_random();
  const std::shared_ptr<StoreFindings> findings = std::make_shared<StoreFindings>();
  const BackupEnvironment environment{*files, *clock, *random, system_runtime(), Log(findings, LogLevel::kWarning), ""};
  ScratchFolder folder{environment, options.backup};
};

// kCancelled at a signal, kTimedOut after `time_max`.
Status await_trial_step(const std::future<Status>& result, Signals& signals, std::chrono::milliseconds time_max) {
  const auto until = std::chrono::steady_clock::now() + time_max;
  while (result.wait_for(kStoreTrialPoll) != std::future_status::ready) {
    const auto now = std::chrono::steady_clock::now();
    if (const Signals::Event event = signals.wait(now); event.stops() || event.reloads())
      return Error(ErrorCode::kCancelled, "interrupted");
    if (now >= until) return Error(ErrorCode::kTimedOut, "not done after " + duration_text(time_max.count()));
  }
  return {};
}

Status run_trial_step(ScratchFolder& folder, Signals& signals, std::chrono::milliseconds time_max,
                      const std::function<Status()>& step) {
  std::packaged_task<Status()> task(step);
  std::future<Status> result = task.get_future();
  std::thread thread;
  try {
    thread = std::thread(std::move(task));
  } catch (const std::system_error& error) {
    return Error(ErrorCode::kUnavailable, std::string("start a thread: ") + error.what());
  }
  const Status awaited = await_trial_step(result, signals, time_max);
  if (!awaited.ok()) folder.cancel();
  result.wait_for(kCancelledTrialMax) == std::future_status::ready ? thread.join() : thread.detach();
  return awaited.ok() ? result.get() : awaited;
}

}  // namespace

std::vector<StoreFinding> try_store(const Options& options, Signals& signals) {
  using Level = StoreFinding::Level;
  const auto trial = std::make_shared<StoreTrial>(options);
  ScratchFolder& folder = trial->folder;
  StoreFindings& findings = *trial->findings;
  const Status checked = run_trial_step(folder, signals, kStoreChecksMax, [trial] {
    check_store(trial->environment, trial->options, trial->folder,
                [&](const StoreFinding& finding) { trial->findings->add(finding); });
    return Status();
  });
  if (!checked.ok()) {
    const bool is_slow = checked.error().code() == ErrorCode::kTimedOut;
    findings.add({Level::kProblem, checked.error().message(),
                  is_slow ? "check the network and the store's health, or use a nearer store" : "run this again",
                  "other checks"});
  }
  if (folder.is_untouched()) return findings.all();
  const Status removed =
      run_trial_step(folder, signals, kScratchRemovalMax, [trial] { return trial->folder.remove(); });
  if (removed.ok()) {
    findings.add({Level::kOk, folder.url() + " is removed", "", "clean-up"});
  } else {
    findings.add({Level::kWarning, removed.error().message(),
                  "delete what is left below " + folder.url() + "/, which no backup needs", "clean-up"});
  }
  return findings.all();
}

}  // namespace litefs
