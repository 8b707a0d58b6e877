#include "tools/daemon/application_tracer.h"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>

#include "config/primary_alone.h"
#include "env/file.h"
#include "preload/node_place.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/preload.h"
#include "tools/daemon/static_programs.h"

namespace litefs {
namespace {

// The node keeps the lease longer for a start that has not written yet, so it has to hear of the first write.
constexpr std::chrono::seconds kTracedWithLease{2};
constexpr timespec kTracerMax{.tv_sec = 30, .tv_nsec = 0};
constexpr size_t kKnownProgramsMax = 1000;

std::string word_of(const ListedProcess& process, const char* file, int index, char end) {
  std::ifstream words(process.directory + "/" + file);
  std::string word;
  for (int i = 0; i <= index; ++i) {
    if (!std::getline(words, word, end)) return "";
  }
  return word;
}

// The node's copies, such as the witness, hide their program. A guard stops its application without the lease.
bool is_of_litefs(const ListedProcess& process) {
  if (word_of(process, "comm", 0, '\n').starts_with("litefs-")) return true;
  const AsUserOf user(process.pid);
  return process.runs_this_program() && word_of(process, "cmdline", 1, '\0') != kTracedWord;
}

}  // namespace

int run_when_traced(const char* const* command, std::ostream& err) {
  sigset_t continues;
  sigemptyset(&continues);
  sigaddset(&continues, SIGCONT);
  TEMP_FAILURE_RETRY(sigtimedwait(&continues, nullptr, &kTracerMax));
  pthread_sigmask(SIG_UNBLOCK, &continues, nullptr);
  execvp(command[0], const_cast<char* const*>(command));
  err << "litefs: exec: run '" << command[0] << "': " << errno_text(errno) << std::endl;
  return kNotStartedCode;
}

bool ApplicationTracer::is_wanted(const Options& options) {
  const ServeOptions& serve = options.program.serve;
  return serve.is_on && serve.may_trace && options.lease.promotes_on_write && options.candidate &&
         !options.takes_peers && !options.exec.empty() && !runs_on_primary_alone(options);
}

void ApplicationTracer::add(Node& node) {
  MutexLock lock(mutex_);
  if (is_wanted(node.options())) nodes_.push_back(&node);
}

void ApplicationTracer::remove(Node& node) {
  MutexLock lock(mutex_);
  std::erase(nodes_, &node);
}

void ApplicationTracer::start(const std::vector<ExecCommand>& commands, const std::vector<Options>& nodes,
                              int64_t reads_ask_until_ms) {
  if (std::ranges::none_of(nodes, is_wanted)) return;
  has_static_program_ = std::ranges::any_of(
      commands, [](const ExecCommand& command) { return !find_static_programs(command.argv).empty(); });
  set_own_node(nodes.front().data_dir.c_str());
  if (nodes.size() > 1) set_own_nodes(list_of_data_dirs(nodes).c_str());
  writes_.emplace(reads_ask_until_ms);
  auto tracer = std::make_unique<SyscallTracer>(
      SyscallTracer::Rules{.choose = std::bind_front(&ApplicationTracer::choose, this),
                           .at_call = std::bind_front(&TracedWrites::at_call, &*writes_),
                           .cannot_trace = std::bind_front(&ApplicationTracer::report, this)});
  MutexLock lock(mutex_);
  tracer_ = std::move(tracer);
}

bool ApplicationTracer::traces_start() { return has_static_program_ && lacks_lease(); }

void ApplicationTracer::release_start(const ChildProcess& command) {
  starting_ = command.pid();
  settle();
  starting_ = 0;
  command.signal(SIGCONT);
}

void ApplicationTracer::settle() {
  SyscallTracer* tracer = nullptr;
  {
    MutexLock lock(mutex_);
    tracer = tracer_.get();
  }
  if (tracer) tracer->settle();
}

bool ApplicationTracer::lacks_lease() {
  MutexLock lock(mutex_);
  return !std::ranges::all_of(nodes_, &Node::is_primary);
}

std::vector<pid_t> ApplicationTracer::choose() {
  const Runtime::TimePoint now = system_runtime().now();
  if (lacks_lease()) traces_until_ = now + kTracedWithLease;
  if (now >= traces_until_) return {};
  std::vector<ListedProcess> processes;
  std::set<std::string> skipped;  // directories
  for (ListedProcess& process : descendants()) {
    if (skipped.contains(process.parent_directory) || (process.pid != starting_ && is_of_litefs(process))) {
      skipped.insert(process.directory);
    } else {
      processes.push_back(std::move(process));
    }
  }
  // The command may not name it, as when a service manager starts it.
  if (!has_static_program_)
    has_static_program_ =
        std::ranges::any_of(processes, std::bind_front(&ApplicationTracer::runs_static_program, this));
  std::vector<pid_t> chosen;
  for (const ListedProcess& process : processes) {
    if (!has_static_program_) break;
    if (process.directory == "/proc/" + std::to_string(process.pid)) {
      chosen.push_back(process.pid);
    } else {
      report(process.pid, Error(ErrorCode::kUnsupported, "/proc is that of another PID namespace"));
    }
  }
  return chosen;
}

bool ApplicationTracer::runs_static_program(const ListedProcess& process) {
  const AsUserOf user(process.pid);
  std::error_code unknown;
  const std::string link = process.directory + "/exe", path = std::filesystem::read_symlink(link, unknown);
  if (path.empty() || other_programs_.contains(path)) return false;
  if (is_static_sqlite_program(link)) return true;
  if (other_programs_.size() == kKnownProgramsMax) other_programs_.clear();
  // The process may have ended meanwhile, or have become another program.
  if (std::filesystem::read_symlink(link, unknown) == path) other_programs_.insert(path);
  return false;
}

void ApplicationTracer::report(pid_t process, const Error& why) {
  if (std::exchange(has_reported_, true)) return;
  log_.warning("a process of the application cannot be traced, so it does not wait for the lease")
      .kv("pid", process)
      .kv("effect", kUntracedText)
      .kv("to_avoid", kUntracedRemedy)
      .error(why);
}

}  // namespace litefs
