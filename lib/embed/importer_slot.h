// The importer and the other operations of a node inside an application. They write through the VFS, which the
// application registers after the node has started, and may take away while it runs. Thread rule: any thread.
#pragma once

#include "base/mutex.h"
#include "web/importer.h"
#include "web/operation_runner.h"

namespace litefs {

class ImporterSlot {
 public:
  // While one exists no import runs. Its constructor cancels an import that is under way, and waits for its end.
  class Suspension {
   public:
    explicit Suspension(ImporterSlot& slot);
    ~Suspension();
    Suspension(const Suspension&) = delete;
    Suspension& operator=(const Suspension&) = delete;

   private:
    ImporterSlot& slot_;
  };

  // Null: there is none from here on.
  void set(Importer importer, OperationRunner runner = nullptr);
  bool is_set();
  // kUnsupported: there is no importer; kBusy: imports are suspended.
  Status run(const ImportJob& job);
  Result<std::string> run(const OperationJob& job);

 private:
  bool is_suspended();
  template <class Runner, class Job>
  std::invoke_result_t<Runner, Job> run_by(Runner ImporterSlot::*member, const Job& job);

  Mutex mutex_;  // nothing is called under it
  CondVar ended_ GUARDED_BY(mutex_);
  Importer importer_ GUARDED_BY(mutex_);
  OperationRunner runner_ GUARDED_BY(mutex_);
  int running_ GUARDED_BY(mutex_) = 0;
  int suspensions_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
