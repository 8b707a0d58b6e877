#include "tools/cli/commands/cli_sync.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <functional>
#include <string>
#include <thread>

#include "base/text.h"
#include "env/child_process.h"
#include "env/data_layout.h"
#include "env/descriptor.h"
#include "json/json.h"
#include "tools/cli/commands/cli_backup.h"
#include "tools/client/calling_job.h"
#include "tools/daemon/cli_config.h"

namespace litefs {
namespace {

using std::chrono::milliseconds;

// Enough for a restart of the node and an election.
constexpr milliseconds kSyncedJobPatience{30'000};
// Nothing tells when a node is back.
constexpr milliseconds kAskAgainAfter{100};
// Of one request. The node allows an hour.
constexpr milliseconds kOneSyncMax{600'000};
// So much output shares one sync. It is the largest pipe that Linux gives any user by default.
constexpr int kHeldBytesMax = 1 << 20;

Result<std::string> post_sync(NodeClient& node, milliseconds timeout, const std::string& job) {
  const std::string target = "/sync?timeout=" + std::to_string(timeout.count()) + "ms" + job;
  return node.fetch("POST", target, {.silence_max = HttpPatience::kLong});
}

// The parameter of POST /sync that stands for the job which has called this command.
Result<std::string> describe_calling_job(NodeClient& node) {
  const Json now = TRY(parse_answer(TRY(node.fetch("GET", "/sync"))));
  const Json age = now["last_loss_ms_ago"];
  const auto job = age.is_null() ? std::nullopt : find_job_older_than(static_cast<int64_t>(age.number()));
  return job ? "&caller=" + percent_encode(*job) : "&since=" + percent_encode(now["mark"].text());
}

// Repeats the request until the node answers it or refuses it for good. The request gets the time that is left.
template <class Request>
Result<std::string> ask_patiently(milliseconds patience, const Request& request) {
  const auto until = std::chrono::steady_clock::now() + patience;
  for (;; std::this_thread::sleep_for(kAskAgainAfter)) {
    const auto left = std::chrono::ceil<milliseconds>(until - std::chrono::steady_clock::now());
    Result<std::string> answer = request(std::clamp(left, milliseconds(1), kOneSyncMax));
    if (answer.ok() || answer.error().code() == ErrorCode::kInvalid || std::chrono::steady_clock::now() >= until)
      return answer;
  }
}

// Answers the job's exit code. A signal from the terminal has reached the job by itself.
int pass_on_signals(const ChildProcess& job, const sigset_t& blocked) {
  for (siginfo_t sent{};;) {
    if (const std::optional<int> code = job.wait({})) return *code;
    if (sigwaitinfo(&blocked, &sent) > 0 && sent.si_signo != SIGCHLD && sent.si_code != SI_KERNEL)
      job.signal(sent.si_signo);
  }
}

// As fork_and_wait(), and the job's output passes `confirm`. The exit code alone would not do for Git, whose clients
// take the server's report for success.
Result<std::optional<int>> fork_and_hold_output(CliCall& call, const std::function<Status()>& confirm) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return errno_error(errno, "make a pipe");
  const Descriptor output(ends[0]);
  fcntl(output.get(), F_SETPIPE_SZ, kHeldBytesMax);
  static_cast<void>(std::signal(SIGCHLD, SIG_DFL));
  const Result<ChildProcess> forked = ChildProcess::fork("start the command", nullptr);
  const bool is_job = forked.ok() && forked.value().pid() == 0;
  if (is_job) {
    dup2(ends[1], STDOUT_FILENO);
    ChildProcess::signal_at_parents_end(SIGTERM);
  }
  close(ends[1]);
  if (!forked.ok()) return forked.error();
  if (is_job) return std::optional<int>();
  std::string piece(kHeldBytesMax, '\0');
  for (ssize_t size = 0; (size = read(output.get(), piece.data(), piece.size())) != 0;) {
    if (size < 0) return errno_error(errno, "read the command's output");
    TRY(confirm());
    if (!call.out().write(piece.data(), size).flush()) return errno_error(errno, "write the command's output");
  }
  return forked.value().wait(ChildProcess::kForEver);
}

// Empty if the file does not lie among that node's databases.
std::string name_at_node(const std::string& data_dir, const std::string& path) {
  std::error_code unknown;
  const std::string root = std::filesystem::canonical(databases_dir(data_dir), unknown) / "";
  if (data_dir.empty() || unknown) return "";
  const std::string real = std::filesystem::weakly_canonical(path, unknown);
  return real.starts_with(root) ? real.substr(root.size()) : "";
}

// By default a node's data directory lies beside its first database, or at the top of a directory that it watches.
Result<std::string> find_data_dir_of(const std::string& path) {
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::string own = directory_of(path) + "/." + path.substr(path.rfind('/') + 1) + "-litefs";
  if (!name_at_node(own, path).empty()) return own;
  for (std::string above = path; !above.empty();) {
    above.erase(above.rfind('/'));
    const Result<std::vector<std::string>> entries = files->list(above + "/");
    for (const std::string& entry : entries.ok() ? entries.value() : std::vector<std::string>()) {
      if (!entry.starts_with('.') || !entry.contains("litefs")) continue;
      const std::string data_dir = (above + "/").append(entry), name = name_at_node(data_dir, path);
      if (!name.empty() && NodeClient(data_dir).fetch("GET", "/databases/" + percent_encode(name)).ok())
        return data_dir;
    }
    if (!name_at_node(above + "/.litefs", path).empty()) return above + "/.litefs";
  }
  return Error(ErrorCode::kNotFound, "no node is found for " + path + "; give -config or -data");
}

// Litestream's form.
Result<int> sync_database_by_path(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("sync -wait takes at most one database's path");
  const std::string path = call.words().empty() ? "" : call.words()[0];
  std::string name = path.empty() ? "" : name_at_node(TRY(call.data_dir()), absolute_path(path));
  if (name.empty() && (path.starts_with('/') || (!call.has("url") && access(path.c_str(), F_OK) == 0)))
    return Error(ErrorCode::kNotFound, path + " is not among the node's databases");
  if (name.empty()) name = path;
  // The backup may have all that the primary has, although a failover has set this node's last commits aside.
  NodeClient node = TRY(call.node());
  const Result<std::string> kept = post_sync(node, milliseconds(0), TRY(describe_calling_job(node)));
  const bool is_only_slow = !kept.ok() && kept.error().code() == ErrorCode::kTimedOut &&
                            TRY(parse_answer(TRY(node.fetch("GET", "/info"))))["isPrimary"].is_true();
  if (!kept.ok() && !is_only_slow) return kept.error().with_context("the last commits are not confirmed");
  return sync_the_backup(call, name);
}

}  // namespace

Result<std::optional<int>> fork_and_wait() {
  sigset_t blocked;
  sigset_t mask_before;
  sigemptyset(&blocked);
  for (const int number : {SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2}) sigaddset(&blocked, number);
  pthread_sigmask(SIG_BLOCK, &blocked, &mask_before);
  const auto on_child_before = std::signal(SIGCHLD, SIG_DFL);  // the kernel keeps no exit code if this one is ignored
  const ChildProcess job = TRY(ChildProcess::fork("start the command", nullptr));
  const std::optional<int> outcome = job.pid() == 0 ? std::nullopt : std::optional(pass_on_signals(job, blocked));
  static_cast<void>(std::signal(SIGCHLD, on_child_before));
  pthread_sigmask(SIG_SETMASK, &mask_before, nullptr);
  return outcome;
}

Result<int> sync_command(CliCall& call) {
  if (!call.words().empty() && !call.has("url") && TRY(call.data_dir()).empty())
    call.set_store_dir(TRY(find_data_dir_of(absolute_path(call.words()[0]))));
  if (call.has("wait")) return sync_database_by_path(call);
  const milliseconds timeout = TRY(call.duration("timeout", milliseconds(0)));
  NodeClient node = TRY(call.node());
  const Result<std::string> job = describe_calling_job(node);
  const Result<std::string> answer = job.ok() ? post_sync(node, timeout, job.value()) : job;
  if (!answer.ok()) return answer.error().with_context("the last commits are not confirmed");
  const Json reached = TRY(parse_answer(answer.value()));
  std::string text = "all commits have reached their durability (" + reached["durability"].text() + ")";
  if (job.value().starts_with("&caller=")) text += ", except those that were set aside, as an earlier sync has said";
  call.show_done(call.out(),
                 reached["has_waited"].is_true() ? text : "nothing was waited for, as durability.level is async");
  return 0;
}

Result<std::optional<int>> fork_synced_job(CliCall& call) {
  const milliseconds patience = TRY(call.duration("timeout", kSyncedJobPatience));
  NodeClient node = TRY(call.node());
  const Result<std::string> before = ask_patiently(patience, [&](milliseconds) { return node.fetch("GET", "/sync"); });
  if (!before.ok()) return before.error().with_context("the command is not run, as no node could confirm its commits");
  const std::string since = "&since=" + percent_encode(TRY(parse_answer(before.value()))["mark"].text());
  const auto confirm = [&](const char* failure) {
    const Result<std::string> answer =
        ask_patiently(patience, [&](milliseconds left) { return post_sync(node, left, since); });
    return answer.ok() ? Status() : answer.error().with_context(failure);
  };
  const auto confirm_output = [&] { return confirm("the command is ended, as its commits are not confirmed"); };
  const std::optional<int> code =
      TRY(call.has("hold-output") ? fork_and_hold_output(call, confirm_output) : fork_and_wait());
  if (code == 0) TRY(confirm("the command has succeeded, but its commits are not confirmed"));
  return code;
}

}  // namespace litefs
