// What `litefs doctor` (doctor.h) and `litefs config check` find out by the checks that a start makes.
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>

#include "env/data_layout.h"
#include "env/descriptor.h"
#include "node/cluster/start_checks.h"
#include "tools/cli/commands/doctor.h"
#include "tools/daemon/node_user.h"
#include "web/token_keeper.h"

namespace litefs {

void note_start_error(Examination& exam, const std::string& check, const Error& error, const std::string& advice) {
  if (error.code() == ErrorCode::kReadOnly) {
    exam.warning(check, "it cannot be checked: " + error.message(), "run this as the node's user");
  } else {
    exam.refusal(check, error.message(), advice);
  }
}

// No refusal: an image may get its user and its volume only after its configuration is checked.
void examine_user(Examination& exam) {
  const Result<ProcessUser> user = ProcessUser::find(exam.options->program.user);
  if (!user.ok()) return exam.problem("user", user.error().message(), "correct the key 'user'");
  if (geteuid() == 0 || geteuid() == user.value().uid) {
    if (const Status usable = user.value().check_directories(*exam.options); !usable.ok()) {
      return exam.problem("user", usable.error().message(), "no node starts with the key 'user' until then");
    }
    const Options& options = *exam.options;
    for (const std::string& path : {options.security.secret_file, options.security.key_file, options.backup.key_file}) {
      if (path.empty() || access(path.c_str(), F_OK) != 0 || user.value().may(path, R_OK)) continue;
      exam.warning("user", user.value().name + " may not read " + path,
                   "give it to that user; else only root can start the node, and no reload reads it");
    }
  }
  exam.ok("user", "the node is to run as " + user.value().name);
}

// The kernel names the process that listens, by its number in this process's namespace. The node need not answer.
std::optional<pid_t> find_node_process(const std::string& data_dir) {
  const std::string path = sockets_dir(data_dir) + "/" + kApiSocketName;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) return std::nullopt;
  path.copy(address.sun_path, path.size());
  const Descriptor connection(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (connect(connection.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    // The socket is another user's, or has too many waiting.
    return errno == EACCES || errno == EAGAIN ? std::optional<pid_t>(0) : std::nullopt;
  }
  ucred peer{};
  socklen_t size = sizeof peer;
  return getsockopt(connection.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

void examine_data_directory(Examination& exam) {
  if (exam.options && !exam.options->program.user.name.empty()) examine_user(exam);
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::unique_ptr<Clock> clock = system_clock();
  if (const Status usable = check_data_directory(*files, *clock, exam.data_dir); !usable.ok()) {
    return note_start_error(exam, "data directory", usable.error(),
                            "no node starts on it: mend it, or change data.dir");
  }
  if (const Result<TokenLedger> tokens = TokenKeeper::load(*files, exam.data_dir); !tokens.ok()) {
    return note_start_error(exam, "data directory", tokens.error(), "no node starts without its list of tokens");
  }
  exam.ok("data directory", "a node can start on " + exam.data_dir);
  if (!exam.options) return;
  const std::unique_ptr<Random> random = system_random();
  NodeMetrics metrics;
  const NodeEnvironment environment{*files, *clock, *random, system_runtime(), Log(null_log_sink()), metrics};
  if (const Status usable = check_lease(environment, *exam.options); !usable.ok()) {
    note_start_error(exam, "lease", usable.error(),
                     "no node starts with it: mend it, or change the keys below 'lease'");
  }
}

Examination examine_start(const Options& options, const MountSupport& mount) {
  Examination exam;
  exam.options = options;
  exam.data_dir = options.data_dir;
  exam.serves = options.fuse_dir.empty();
  exam.node_process = find_node_process(exam.data_dir);
  examine_data_directory(exam);
  if (!exam.node_process) {
    examine_machine(exam, mount);
    examine_limits(exam, nullptr);
  } else {
    // The mount and the ports of the running node are free at its next start. A new fuse.dir may still be wrong.
    if (mount.examine_mount_point && !exam.serves) mount.examine_mount_point(exam, options.fuse_dir);
    std::erase_if(exam.findings,
                  [](const Examination::Finding& one) { return one.level == "problem" && !one.is_refusal; });
  }
  examine_security(exam);
  return exam;
}

}  // namespace litefs
