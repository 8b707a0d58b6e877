#include "embed/importer_slot.h"

namespace litefs {

ImporterSlot::Suspension::Suspension(ImporterSlot& slot) : slot_(slot) {
  MutexLock lock(slot_.mutex_);
  ++slot_.suspensions_;
  while (slot_.running_ > 0) slot_.ended_.wait(slot_.mutex_);
}

ImporterSlot::Suspension::~Suspension() {
  MutexLock lock(slot_.mutex_);
  --slot_.suspensions_;
}

void ImporterSlot::set(Importer importer, OperationRunner runner) {
  MutexLock lock(mutex_);
  importer_ = std::move(importer);
  runner_ = std::move(runner);
}

bool ImporterSlot::is_set() {
  MutexLock lock(mutex_);
  return importer_ != nullptr;
}

bool ImporterSlot::is_suspended() {
  MutexLock lock(mutex_);
  return suspensions_ > 0;
}

template <class Runner, class Job>
std::invoke_result_t<Runner, Job> ImporterSlot::run_by(Runner ImporterSlot::*member, const Job& job) {
  Runner runner;
  {
    MutexLock lock(mutex_);
    if (suspensions_ > 0) return Error(ErrorCode::kBusy, "the application is closing its node");
    if (!importer_) {
      return Error(
          ErrorCode::kUnsupported,
          "the process that runs this node has not registered the VFS; run 'litefs' on its machine, with -data");
    }
    runner = this->*member;
    ++running_;
  }
  Job watched = job;
  watched.is_cancelled = [&] { return job.is_cancelled() || is_suspended(); };
  auto done = runner(watched);
  MutexLock lock(mutex_);
  --running_;
  ended_.notify_all();
  return done;
}

Status ImporterSlot::run(const ImportJob& job) { return run_by(&ImporterSlot::importer_, job); }

Result<std::string> ImporterSlot::run(const OperationJob& job) { return run_by(&ImporterSlot::runner_, job); }

}  // namespace litefs
