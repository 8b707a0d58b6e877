#include "node/cluster/start_checks.h"

#include <sys/stat.h>

#include "db/state/litefs_layout.h"
#include "env/data_layout.h"
#include "env/dead_mounts.h"
#include "lease/coordinator/coordinator_lease.h"
#include "lease/raft/raft_lease.h"
#include "node/authority/roster.h"
#include "node/cluster/identity.h"
#include "node/core/data_formats.h"
#include "node/core/node_file.h"

namespace litefs {
namespace {

// The room in the address of a Unix socket.
constexpr size_t kSocketPathBytesMax = 107;
// DATA/raft is written in place, so it may look damaged while a running node writes it.
constexpr int kLeaseReadsMax = 3;

// Its databases would not be seen, and the node would begin without any.
Status check_no_litefs(FileSystem& files, const std::string& data_dir) {
  if (TRY(files.exists(data_dir + "/node")) || !is_litefs_data_dir(files, data_dir)) return {};
  return Error(ErrorCode::kExists, data_dir +
                                       " is a data directory of LiteFS. Name another one in data.dir, then 'litefs "
                                       "migrate " +
                                       data_dir + "' brings its databases in");
}

// A path that does not exist is made later, below the nearest one that does.
Status check_may_be_directory(FileSystem& files, std::string path) {
  Result<FileInfo> info = files.info(path);
  while (!info.ok() && info.error().code() == ErrorCode::kNotFound && path != directory_of(path)) {
    path = directory_of(path);
    info = files.info(path);
    if (info.ok() && S_ISLNK(info.value().mode) && TRY(files.exists(path + "/."))) return {};  // as to a volume
  }
  if (!info.ok() || S_ISDIR(info.value().mode)) return {};
  return Error(ErrorCode::kInvalid, path + " is not a directory, and is in the way of data.dir");
}

Status try_making_lease(const NodeEnvironment& env, const Options& options) {
  const std::unique_ptr<EventLoop> loop = env.runtime.make_loop(env.log);
  // A port of 0 is replaced at the start, by the one that the node listens on.
  const HostPort address{options.primary.host,
                         options.primary.port != 0 ? options.primary.port : Options().listen.port};
  const LeasePeer self{NodeId{env.random.nonzero_u64()}, options.hostname, "http://" + address.text()};
  auto make = raft_lease;
  if (options.lease.type == LeaseType::kEtcd) make = etcd_lease;
  if (options.lease.type == LeaseType::kConsul) make = consul_lease;
  const Result<std::unique_ptr<Lease>> lease =
      make({env.runtime, *loop, env.files, env.clock, env.random, env.log, options.data_dir, self}, options.lease);
  return lease.ok() ? Status() : lease.error();
}

}  // namespace

Status check_data_path(FileSystem& files, const std::string& data_dir) {
  const size_t path_bytes_max = kSocketPathBytesMax - std::string_view("/guests.sock").size();
  if (data_dir.size() > path_bytes_max) {
    return Error(ErrorCode::kInvalid, "the path " + data_dir + " is too long for the node's socket: data.dir has " +
                                          std::to_string(path_bytes_max) + " bytes at most");
  }
  for (const char* below : {"/db", "/meta"}) {
    const Result<FileInfo> info = files.info(data_dir + below);
    const bool is_link = (info.ok() && S_ISLNK(info.value().mode)) || databases_dir(data_dir) != data_dir + "/db";
    if (!is_link || std::string_view(below) != "/db") TRY(check_may_be_directory(files, data_dir + below));
  }
  return check_no_litefs(files, data_dir);
}

Status check_data_path(FileSystem& files, const Options& options) {
  const ServeOptions& serve = options.program.serve;
  if (!serve.is_on && (!serve.dir.empty() || !serve.choice.takes_all()))
    return Error(ErrorCode::kInvalid, "serve.databases, serve.dir and serve.exclude need 'litefs serve'");
  if (!serve.is_on && options.lease.promotes_on_write)
    return Error(ErrorCode::kInvalid, "lease.promote: on-write needs 'litefs serve'");
  const Result<FileInfo> info = files.info(options.data_dir + "/db");
  if (serve.dir.empty() && info.ok() && S_ISLNK(info.value().mode)) {
    return Error(ErrorCode::kInvalid, options.data_dir +
                                          "/db is a symbolic link: for databases in another directory, name them in "
                                          "serve.databases and run 'litefs serve'");
  }
  if (serve.dir.empty() && databases_dir(options.data_dir) != options.data_dir + "/db") {
    return Error(ErrorCode::kInvalid, "the databases of " + options.data_dir + " are in " +
                                          directory_of(databases_dir(options.data_dir)) +
                                          ": name them in serve.databases and run 'litefs serve'");
  }
  return check_data_path(files, options.data_dir);
}

Status check_data_directory(FileSystem& files, Clock& clock, const std::string& data_dir) {
  TRY(check_data_path(files, data_dir));
  TRY(check_data_formats(files, data_dir));
  TRY(NodeFile::check(files, data_dir));
  const Result<std::unique_ptr<DeadMounts>> mounts = DeadMounts::open(files, clock, data_dir + "/mounts");
  return mounts.ok() ? Status() : mounts.error();
}

Status check_lease(const NodeEnvironment& environment, const Options& options) {
  if (!options.lease.elects()) return {};
  Status made = options.lease.is_in_bucket() ? Status() : try_making_lease(environment, options);
  for (int reads = 1; reads < kLeaseReadsMax && !made.ok(); ++reads) made = try_making_lease(environment, options);
  TRY(made);
  if (TRY(environment.files.exists(roster_path(options)))) TRY(Roster::read(environment.files, roster_path(options)));
  return {};
}

}  // namespace litefs
