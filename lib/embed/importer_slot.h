// The importer of a node inside an application. It writes through the VFS, which the application registers after the
// node has started, and may take away while it runs. Thread rule: any thread.
#pragma once

#include "base/mutex.h"
#include "web/importer.h"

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
  void set(Importer importer);
  // kUnsupported: there is no importer; kBusy: imports are suspended.
  Status run(const ImportJob& job);

 private:
  bool is_suspended();

  Mutex mutex_;  // nothing is called under it
  CondVar ended_ GUARDED_BY(mutex_);
  Importer importer_ GUARDED_BY(mutex_);
  int running_ GUARDED_BY(mutex_) = 0;
  int suspensions_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
