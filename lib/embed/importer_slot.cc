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

void ImporterSlot::set(Importer importer) {
  MutexLock lock(mutex_);
  importer_ = std::move(importer);
}

bool ImporterSlot::is_suspended() {
  MutexLock lock(mutex_);
  return suspensions_ > 0;
}

Status ImporterSlot::run(const ImportJob& job) {
  Importer importer;
  {
    MutexLock lock(mutex_);
    if (suspensions_ > 0) return Error(ErrorCode::kBusy, "the application is closing its node");
    if (!importer_) {
      return Error(
          ErrorCode::kUnsupported,
          "the process that runs this node has not registered the VFS; use 'litefs import -data DIR' on its machine");
    }
    importer = importer_;
    ++running_;
  }
  Status imported = importer({job.file, job.name, [&] { return job.is_cancelled() || is_suspended(); }});
  MutexLock lock(mutex_);
  --running_;
  ended_.notify_all();
  return imported;
}

}  // namespace litefs
