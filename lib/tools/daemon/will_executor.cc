#include "tools/daemon/will_executor.h"

#include <unistd.h>

#include <cerrno>
#include <memory>

#include "backup/lease/bucket_coordinator.h"
#include "env/capabilities.h"
#include "lease/coordinator/coordinator_lease.h"
#include "lease/raft/raft_lease.h"
#include "tls/secure_loop.h"

namespace litefs {
namespace {

// The dead node's last write may arrive after the first read, and a store may take one write a second.
constexpr int64_t kWillRetryMs = 250;
constexpr int64_t kWillRetriesMaxMs = 5000;

Result<std::unique_ptr<Lease>> lease_of_dead_node(const LeaseEnvironment& env, const Options& options) {
  switch (options.lease.type) {
    case LeaseType::kRaft: return raft_lease(env, options.lease);
    case LeaseType::kEtcd: return etcd_lease(env, options.lease);
    case LeaseType::kConsul: return consul_lease(env, options.lease);
    default:
      const BackupEnvironment of_backup{env.files, env.clock, env.random, env.runtime, env.log, options.data_dir};
      return coordinator_lease(env, options.lease,
                               TRY(bucket_coordinator(env, of_backup, options.backup, options.lease)));
  }
}

}  // namespace

Status execute_will(const Options& options, const std::string& will, Clock& clock) {
  const Log quiet(null_log_sink());
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::unique_ptr<Random> random = system_random();
  const std::unique_ptr<Security> security =
      TRY(Security::create(*files, clock, quiet, options.security, place_of(options)));
  if (geteuid() != 0 && !keep_thread_capabilities(0)) return errno_error(errno, "drop capabilities");
  const std::unique_ptr<Runtime> runtime = secure_runtime(system_runtime(), *security);
  const std::unique_ptr<EventLoop> loop = runtime->make_loop(quiet);
  // The lease is never started, so nobody learns of this name.
  const LeasePeer self{.url = "http://witness.invalid:1"};
  const LeaseEnvironment environment{*runtime, *loop, *files, clock, *random, quiet, options.data_dir, self};
  const std::unique_ptr<Lease> lease = TRY(lease_of_dead_node(environment, options));
  Status outcome;
  std::unique_ptr<Timer> attempt;
  attempt = loop->timer([&, until_ms = loop->now_ms() + kWillRetriesMaxMs] {
    lease->execute_will(will, [&, until_ms](const Status& status) {
      outcome = status;
      status.ok() || loop->now_ms() >= until_ms ? loop->stop() : attempt->start(kWillRetryMs);
    });
  });
  attempt->start(0);
  loop->run();
  return outcome;
}

}  // namespace litefs
