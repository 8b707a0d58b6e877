// Answers programs of this machine that ask the node through its local socket (local_requests.h).
//
// Limits: kProgramsMax programs that are being answered, kExportsMax copies and kTasksMax deletions and promotions
// under way. Thread rule: listen() before the loop runs, the destructor after it has ended; stop() from any thread but
// the loop's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "env/net/loop.h"
#include "env/worker_pool.h"
#include "node/admin/export_session.h"
#include "node/admin/local_requests.h"
#include "node/core/node_environment.h"
#include "node/database_catalog.h"
#include "node/failover/role_requests.h"
#include "node/status_reporter.h"

namespace litefs {

class LocalServer {
 public:
  static constexpr size_t kProgramsMax = 128;
  static constexpr size_t kExportsMax = 16;
  static constexpr size_t kTasksMax = 16;

  // What has the answers.
  struct Handlers {
    Store& store;
    DatabaseCatalog& catalog;
    StatusReporter& reporter;
    RoleRequests& roles;
    NodeFile& node_file;
    DiskMonitor& disk;
  };
  LocalServer(const NodeEnvironment& environment, const Options& options, const NodeThreads& threads,
              const Handlers& handlers);
  // kBusy: another process listens there.
  Status listen();
  // Ends the thread that counts the mount's ordinary files.
  void stop();

 private:
  void accept(std::unique_ptr<Stream> stream);
  // `alive` expires with the program's connection.
  void answer(Stream* program, const std::string& line, const std::weak_ptr<std::string>& alive);
  void answer_status(Stream* program, const std::string& line, std::optional<LocalFilesStatus> local_files);
  void start_export(Stream* program, const std::string& name);
  void start_session(Stream* program, ExportSession::Work work);
  // Answers the program when the task is done, with what it gives to `done`, on any thread.
  using Done = std::function<void(const Result<std::string>&)>;
  void start_task(Stream* program, const std::function<void(Done done)>& begin);
  void ask_roles(const LocalRequest& request, Done done);
  Result<std::string> ask_catalog(const LocalRequest& request) const;
  std::unique_ptr<Stream> take(Stream* program);

  const NodeEnvironment env_;
  const Options& options_;
  const NodeThreads threads_;
  const Handlers handlers_;
  std::unique_ptr<WorkerPool> file_counter_;  // where the mount has ordinary files

  // On the loop's thread.
  std::unique_ptr<Listener> listener_;
  std::vector<std::unique_ptr<Stream>> programs_;
  std::map<uint64_t, std::unique_ptr<Stream>> waiting_;  // programs that wait for a task
  uint64_t next_task_ = 0;
  std::vector<std::shared_ptr<ExportSession>> exports_;
  uint64_t next_export_ = 0;
};

}  // namespace litefs
