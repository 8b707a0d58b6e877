#include "tools/cli/commands/cli_run.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <functional>
#include <thread>
#include <utility>

#include "env/child_process.h"
#include "env/data_layout.h"
#include "env/descriptor.h"
#include "env/lock_kinds.h"
#include "env/process.h"
#include "json/json.h"
#include "node/core/node_file.h"
#include "preload/node_link.h"
#include "preload/node_place.h"
#include "tools/cli/commands/cli_sync.h"
#include "tools/daemon/cli_config.h"
#include "tools/daemon/guard.h"
#include "tools/daemon/preload.h"
#include "tools/daemon/static_programs.h"
#include "tools/daemon/store_nodes.h"

namespace litefs {
namespace {

// As a shell ends.
constexpr int kExitNotRunnable = 126;
constexpr int kExitNoProgram = 127;
constexpr std::chrono::seconds kFirstStartWaitMax{60};
constexpr std::chrono::milliseconds kFirstStartLookEvery{50};

void tell_step(CliCall& call, const std::string& step) {
  if (call.has("v")) call.err() << "litefs: " << step << std::endl;
}

// A replica shows -pos only once it has caught up. -lock comes with the database, but any file may have that name.
bool is_on_mount(const std::string& database) {
  struct statfs volume = {};
  return access((database + "-pos").c_str(), F_OK) == 0 ||
         (statfs((database + "-lock").c_str(), &volume) == 0 && volume.f_type == FUSE_SUPER_MAGIC);
}

// The primary writes without the lock, as in LiteFS. This process keeps the descriptor that holds it.
Status take_halt_lock(CliCall& call) {
  const std::string database = call.value("with-halt-lock-on");
  find_own_node(nullptr);
  const bool is_mounted = is_on_mount(database);
  const Descriptor file(is_mounted ? -1 : open(database.c_str(), O_RDWR | O_CLOEXEC));
  if (!is_mounted && !file.valid()) {
    return Error(ErrorCode::kNotFound, "-with-halt-lock-on takes the path of a database that exists, and " + database +
                                           " cannot be opened: " + errno_text(errno));
  }
  if (ServedFile place; !is_mounted && find_node(file.get(), "", place) != Served::kYes) {
    return Error(ErrorCode::kNotFound,
                 "-with-halt-lock-on: " + database +
                     " is no database on a mount of litefs, or of a 'litefs serve' that forwards writes");
  }
  NodeClient node = TRY(call.node());
  const Json status = TRY(node.summary());
  // Containers that pass the lease at each write keep it while they have the lock.
  const bool passes_lease =
      !is_mounted && status["lease"]["type"].text() == "bucket" && !status["lease"]["forwarding"].is_object();
  if (status["role"].text() == "primary" && !passes_lease) return {};
  if (!status["lease"]["forwarding"].is_object() && !passes_lease)
    return Error(ErrorCode::kUnsupported,
                 "no halt lock without 'replica-writes: forward' (-promote lets the command write here)");
  const bool is_taken = is_mounted ? open((database + "-lock").c_str(), O_RDWR | O_CLOEXEC) >= 0
                                   : ask_node(file.get(), "", {.kind = CommitRequest::Kind::kHalt}).is_accepted != 0;
  if (!is_taken) return Error(ErrorCode::kUnavailable, "the halt lock was not granted; the node's log says why");
  tell_step(call, "this node has the halt lock");
  return {};
}

// False: the command is not to run on this node.
Result<bool> prepare_node(CliCall& call) {
  if (!call.has("if-candidate") && !call.has("promote")) return true;
  NodeClient node = TRY(call.node());
  const std::string answer = TRY(node.fetch("GET", "/info"));
  const Json info = TRY(parse_answer(answer));
  if (call.has("if-candidate") && !info["candidate"].is_true()) return false;
  if (!call.has("promote")) return true;
  if (!info["isPrimary"].is_true()) {
    tell_step(call, "asking for this node to be the primary");
    const Result<std::string> promoted = node.fetch("POST", "/promote");
    if (!promoted.ok()) return promoted.error().with_context("the command is not run, as this node was not promoted");
  }
  tell_step(call, "this node is the primary");
  return true;
}

// Waits for as long as a node may take to start.
bool holds_in_time(const std::function<bool()>& condition) {
  const auto until = std::chrono::steady_clock::now() + kFirstStartWaitMax;
  while (!condition()) {
    if (std::chrono::steady_clock::now() >= until) return false;
    std::this_thread::sleep_for(kFirstStartLookEvery);
  }
  return true;
}

// Until a node has made its socket, the library holds no commit back. So this may wait for the node's first start.
Result<PreloadNeed> find_preload_need(CliCall& call, const std::string& data_dir) {
  const PreloadNeed of_node = preload_need(data_dir);
  if (of_node == PreloadNeed::kRequired || call.has("data")) return of_node;
  const Result<LoadedConfig> config = load_config({.path = call.value("config"), .ignores_security_errors = true});
  if (!config.ok()) return of_node;
  const Options& options = config.value().options;
  const auto is_embedded = [&] { return access((data_dir + "/" + kIpcSocketName).c_str(), F_OK) == 0; };
  if (!options.program.serve.offers_preload && !needs_preload(options)) return PreloadNeed::kNone;
  if (!options.fuse_dir.empty() || is_embedded()) return of_node;
  if (!needs_preload(options)) return PreloadNeed::kOptional;
  const std::string trouble = "'litefs serve' has not run in " + data_dir;
  if (!options.durability.refuses_unguarded) {
    call.err() << "litefs: warning: " << trouble << ", so commits to plain files will not wait for replicas"
               << std::endl;
    return PreloadNeed::kOptional;
  }
  tell_step(call, "waiting for the first start of the node");
  if (holds_in_time([&] { return preload_need(data_dir) == PreloadNeed::kRequired || is_embedded(); }))
    return preload_need(data_dir);
  return Error(ErrorCode::kUnavailable, trouble + ", so the command could not write. Start the node first");
}

// gVisor keeps sockets, like locks, for each mount. So if `litefs serve` has used the directory and has no socket
// there, it may be running in another container, where it would not see the command's locks.
Status await_shared_locks(CliCall& call, const std::string& data_dir) {
  const auto has = [&](const std::string& name) { return access((data_dir + "/" + name).c_str(), F_OK) == 0; };
  const auto sees_node = [&] {
    return access((sockets_dir(data_dir) + "/" + kApiSocketName).c_str(), F_OK) == 0 ||
           preload_need(data_dir) != PreloadNeed::kNone;
  };
  if (sees_node() || (!has("db/.role") && !has(".role"))) return {};
  const Result<LockSupport> locks = probe_locks(databases_dir(data_dir));
  if (!locks.ok() || locks.value() != LockSupport::kWithTwins) return {};
  const std::string rule = "under gVisor, a node in another container would not see the command's file locks";
  call.err() << "litefs: waiting for a node in this container: " << rule << std::endl;
  if (holds_in_time(sees_node)) return {};
  return Error(ErrorCode::kUnavailable, "the command is not run: " + rule + ". Start both in one container");
}

// Empty unless the configuration has a node for each store. Then the call is for one that runs.
std::vector<Options> choose_among_stores(CliCall& call) {
  const Result<LoadedConfig> config = load_config({.path = call.value("config"), .ignores_security_errors = true});
  if (call.has("data") || call.has("url") || !config.ok()) return {};
  const StoreList list{config.value().options, config.value().of_stores};
  if (list.of_stores.empty() || is_kept_together_here(list)) return {};
  for (const Options& node : list.of_stores) {
    const bool is_halted = absolute_path(call.value("with-halt-lock-on")) ==
                           node.program.serve.dir + "/" + fixed_path_of(node.program.serve.choice.patterns.front());
    if (preload_need(node.data_dir) != PreloadNeed::kNone && (call.store_dir().empty() || is_halted))
      call.set_store_dir(node.data_dir);
  }
  return list.of_stores;
}

Status set_preload(CliCall& call, const std::vector<Options>& of_stores) {
  const Result<std::string> data_dir = call.data_dir();
  if (!data_dir.ok() || data_dir.value().empty()) return {};  // the command may need no node
  TRY(await_shared_locks(call, data_dir.value()));
  const PreloadNeed need = TRY(find_preload_need(call, data_dir.value()));
  if (need == PreloadNeed::kNone) return {};
  Result<std::vector<std::string>> found = preload_variables(data_dir.value(), need);
  if (!found.ok() && need == PreloadNeed::kOptional) {
    call.err() << "litefs: warning: " << found.error().message() << std::endl;
    return {};
  }
  std::vector<std::string> variables = TRY(std::move(found));
  if (need == PreloadNeed::kRequired) {
    KnownPrograms known;
    for (const ProgramWithoutLibrary& program : find_programs_without_library(call.words(), known, runs_as_root()))
      call.err() << "litefs: warning: " << library_lack_notice(program, true) << std::endl;
  }
  if (!of_stores.empty()) variables.push_back(data_dirs_variable(of_stores));
  if (!of_stores.empty()) variables.push_back(waiting_nodes_variable(of_stores));
  for (const std::string& variable : variables) {
    const size_t end = variable.find('=');
    setenv(variable.substr(0, end).c_str(), &variable[end + 1], 1);  // NOLINT(concurrency-mt-unsafe): one thread
  }
  tell_step(call, "the command gets the preloaded library");
  return {};
}

Result<int> run_while_primary(CliCall& call) {
  TRY(call.exclude({"if-primary", "url"}));
  TRY(call.exclude({"if-primary", "with-halt-lock-on"}));
  const auto stop_timeout = TRY(call.duration("stop-timeout", std::chrono::milliseconds(kPrimaryStopTimeoutMs)));
  const ExecCommand command{
      .argv = call.words(), .restart = ExecRestart::kOnFailure, .stop_timeout_ms = stop_timeout.count()};
  const std::string data_dir = TRY(call.data_dir());
  if (data_dir.empty()) return call.wrong("-if-primary needs the node's configuration, or -data");
  return run_guard({data_dir, {command}});
}

}  // namespace

Result<int> run_command(CliCall& call) {
  if (call.words().empty()) return call.wrong("run takes a command behind '--'");
  TRY(call.exclude({"promote", "with-halt-lock-on"}));
  if (call.has("stop-timeout") && !call.has("if-primary")) return call.wrong("-stop-timeout is for -if-primary");
  if (call.has("timeout") && !call.has("sync")) return call.wrong("-timeout is for -sync");
  if (call.has("hold-output") && !call.has("sync")) return call.wrong("-hold-output is for -sync");
  TRY(call.exclude({"sync", "if-primary"}));
  const std::vector<Options> of_stores = choose_among_stores(call);
  if (!of_stores.empty() && (call.has("sync") || call.has("promote") || call.has("if-primary")))
    return call.wrong_value("there is a node for each store, so name one with -data; 'litefs sync' asks them all");
  if (!TRY(prepare_node(call))) {
    call.err() << "litefs: this node is not a candidate, so the command is skipped" << std::endl;
    return 0;
  }
  if (call.has("if-primary")) return run_while_primary(call);
  if (call.has("sync")) {
    if (const std::optional<int> code = TRY(fork_synced_job(call))) return *code;
  }
  TRY(set_preload(call, of_stores));
  if (call.has("with-halt-lock-on")) {
    TRY(take_halt_lock(call));
    // If the command had the lock, a process that it leaves in the background would keep all other nodes from writing.
    if (const std::optional<int> code = TRY(fork_and_wait())) return *code;
    ChildProcess::signal_at_parents_end(SIGKILL);  // the command must not go on without the lock
  }
  const std::vector<std::string>& words = call.words();
  tell_step(call, "running " + words[0]);
  const std::vector<char*> argv = ChildProcess::pointers_to(words);
  execvp(argv[0], argv.data());
  const int error = errno;
  call.err() << "litefs: cannot run " << words[0] << ": " << errno_text(error) << std::endl;
  return error == ENOENT ? kExitNoProgram : kExitNotRunnable;
}

}  // namespace litefs
