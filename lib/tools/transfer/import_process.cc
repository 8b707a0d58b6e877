#include "tools/transfer/import_process.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdlib>
#include <vector>

#include "base/error_cause.h"
#include "env/descriptor.h"
#include "env/file.h"
#include "json/json.h"
#include "node/admin/local_requests.h"

namespace litefs {
namespace {

constexpr int kCancelLookMs = 50;
constexpr int kCancelLooksMax = 200;  // then it is killed, and SQLite's next user rolls back
constexpr off_t kComplaintBytesMax = 4096;
constexpr const char* kImportOfNode = "LITEFS_IMPORT_OF_NODE";

constexpr char kBadImportMark = '!';

struct CommandJob {
  std::vector<std::string> command;  // its name, verb and flags. A client's text only after a flag's "="
  std::vector<std::string> words{};  // may be a client's text, and are never read as flags
};

CommandJob command_of(const OperationJob& job) {
  using Kind = OperationJob::Kind;
  CommandJob made;
  switch (job.kind) {
    case Kind::kImport: made = {{"import"}, {job.file, job.name}}; break;
    case Kind::kDelete: made = {{"delete"}, {job.name}}; break;
    case Kind::kUndelete: made = {{"undelete"}, {job.name, job.ids.empty() ? "" : job.ids[0]}}; break;
    case Kind::kExportKept: made = {{"kept", "export"}, {job.ids.at(0), job.file}}; break;
    case Kind::kRestoreKept: made = {{"kept", "restore"}, {job.ids.at(0), job.name}}; break;
    case Kind::kRemoveKept: made = {{"kept", "remove"}, job.ids}; break;
  }
  std::erase(made.words, "");
  if (job.kind == Kind::kUndelete && job.name.empty()) made.command.emplace_back("-all");
  if (job.force) made.command.emplace_back("-force");
  if (job.keeps_present) made.command.emplace_back("-keep");
  if (!job.after.empty()) made.command.push_back("-after=" + job.after);
  return made;
}

Result<pid_t> spawn_command(const std::string& data_dir, const CommandJob& job, int out_fd, int err_fd) {
  std::vector<const char*> words{"litefs"};
  for (const std::string& word : job.command) words.push_back(word.c_str());
  words.insert(words.end(), {"-json", "-data", data_dir.c_str(), "--"});
  for (const std::string& word : job.words) words.push_back(word.c_str());
  words.push_back(nullptr);
  const char** argv = words.data();
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  int error = posix_spawn_file_actions_adddup2(&actions, out_fd, STDOUT_FILENO);
  if (error == 0) error = posix_spawn_file_actions_adddup2(&actions, err_fd, STDERR_FILENO);
  pid_t pid = 0;
  // In a process group of its own it is not taken for a part of the application (process_group.h).
  posix_spawnattr_t group;
  posix_spawnattr_init(&group);
  if (error == 0) error = posix_spawnattr_setflags(&group, POSIX_SPAWN_SETPGROUP);
  std::string mark = std::string(kImportOfNode) + "=1";
  std::vector<char*> envp{mark.data()};
  for (char** variable = environ; *variable; ++variable) envp.push_back(*variable);
  envp.push_back(nullptr);
  if (error == 0) error = posix_spawn(&pid, "/proc/self/exe", &actions, &group, const_cast<char**>(argv), envp.data());
  posix_spawnattr_destroy(&group);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return errno_error(error, "run 'litefs " + job.command[0] + "'");
  return pid;
}

// The process's last message. `mark` is its failure_mark().
Error complaint_in(int err_fd, std::string_view mark, const CommandJob& job) {
  constexpr std::string_view kSpeaker = "litefs: ";
  char last[kComplaintBytesMax];
  const off_t from = std::max<off_t>(0, lseek(err_fd, 0, SEEK_END) - kComplaintBytesMax);
  std::string text(last, last + std::max<ssize_t>(0, pread(err_fd, last, sizeof last, from)));
  const size_t begin = text.rfind(kSpeaker);
  if (begin == std::string::npos) {
    return Error(ErrorCode::kIo, "the " + (job.command[0] == "import" ? job.command[0] : "command") +
                                     " was killed; the database is as it was, or wholly the new one");
  }
  text = text.substr(0, text.find_last_not_of('\n') + 1).substr(begin + kSpeaker.size());
  const bool is_bad_import = mark.starts_with(kBadImportMark);
  return Error(error_code_named(mark.substr(is_bad_import ? 1 : 0)).value_or(ErrorCode::kIo), text,
               is_bad_import ? ErrorCause::kBadImport : ErrorCause::kNone);
}

}  // namespace

bool is_run_by_node() { return getenv(kImportOfNode) != nullptr; }

std::string failure_mark(const Error& error) {
  return std::string(error.cause() == ErrorCause::kBadImport ? 1 : 0, kBadImportMark) + error_code_name(error.code());
}

// The supervisor of exec may take the exit status (exec.h). So what the command prints tells how it has ended.
Result<std::string> run_by_process(const std::string& data_dir, const OperationJob& operation) {
  const CommandJob job = command_of(operation);
  const Descriptor err(memfd_create("command", MFD_CLOEXEC));
  int ends[2];
  if (err.get() < 0 || pipe2(ends, O_CLOEXEC) != 0) return errno_error(errno, "run 'litefs " + job.command[0] + "'");
  Descriptor out(ends[0]), its_out(ends[1]);
  const pid_t pid = TRY(spawn_command(data_dir, job, its_out.get(), err.get()));
  its_out.reset();
  std::string printed;
  pollfd readable{.fd = out.get(), .events = POLLIN, .revents = 0};
  for (int looks = 0;;) {
    if (poll(&readable, 1, kCancelLookMs) > 0) {
      char part[PIPE_BUF];
      const ssize_t size = read(out.get(), part, sizeof part);
      if (size <= 0) break;
      printed.append(part, static_cast<size_t>(size));
    } else if (operation.is_cancelled() && (++looks == 1 || looks == kCancelLooksMax)) {
      kill(pid, looks == 1 ? SIGTERM : SIGKILL);
    }
  }
  waitpid(pid, nullptr, 0);
  if (Json::parse_written(printed).value_or(Json()).is_object()) return printed;
  return complaint_in(err.get(), printed, job);
}

Status import_by_process(const std::string& data_dir, const ImportJob& job) {
  const Result<std::string> done =
      run_by_process(data_dir, {.name = job.name, .file = job.file, .is_cancelled = job.is_cancelled});
  return done.ok() ? Status() : import_failure(done.error(), job);
}

}  // namespace litefs
