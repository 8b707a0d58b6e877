// A program that treats the preloaded library as roughly as real ones do, for hosts_test.py. It reads a command and an
// argument from each line, and answers with a number.
#include <dlfcn.h>
#include <fcntl.h>
#include <grp.h>
#include <pthread.h>
#include <spawn.h>
#include <sqlite3.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <string>
#include <thread>
#include <vector>

namespace {

constexpr int kDescriptors = 32;
// Like a commit frame's header, at the place of a WAL's first frame.
constexpr char kRecord[24] = {0, 0, 0, 1, 0, 0, 0, 1, 's', 'a', 'l', 't'};
constexpr off_t kRecordAt = 32;

sqlite3* db = nullptr;
int scratch = -1;  // a file of the program's own
std::atomic<int> rounds{0}, faults{0};
std::atomic<bool> is_disturbing{false};
std::thread disturber;

// Whether a write that looks like SQLite's has reached the file, and has left errno alone.
bool writes_through(int fd) {
  char found[sizeof kRecord] = {};
  errno = EDOM;
  return pwrite(fd, kRecord, sizeof kRecord, kRecordAt) == sizeof kRecord && errno == EDOM &&
         pread(fd, found, sizeof found, kRecordAt) == sizeof found && memcmp(found, kRecord, sizeof found) == 0 &&
         write(fd, "text", 4) == 4 && ftruncate(fd, 0) == 0 && lseek(fd, 0, SEEK_SET) == 0;
}

bool writes_through_all_descriptors() {
  for (int fd = 3; fd < kDescriptors; ++fd) {
    if (dup2(scratch, fd) != fd || !writes_through(fd)) return false;
  }
  return true;
}

bool has_succeeded(pid_t child) {
  int status = -1;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  return status == 0;
}

// The child shares this process's memory, and with it the library's.
bool vfork_child() {
  const pid_t child = vfork();  // NOLINT(bugprone-unsafe-functions)
  if (child != 0) return has_succeeded(child);
  if (!writes_through_all_descriptors()) _exit(1);
  for (int fd = 3; fd < kDescriptors; ++fd) close(fd);
  for (int fd = 3; fd < kDescriptors; ++fd) open("/dev/null", O_RDWR | O_CLOEXEC);
  execl("/bin/true", "true", nullptr);
  _exit(1);
}

bool fork_child() {
  const pid_t child = fork();
  if (child == 0) _exit(writes_through_all_descriptors() ? 0 : 1);
  return has_succeeded(child);
}

bool spawn_child() {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  for (int fd = 3; fd < kDescriptors; ++fd) posix_spawn_file_actions_adddup2(&actions, scratch, fd);
  char name[] = "true";
  char* const words[] = {name, nullptr};
  pid_t child = 0;
  const bool is_spawned = posix_spawn(&child, "/bin/true", &actions, nullptr, words, environ) == 0;
  posix_spawn_file_actions_destroy(&actions);
  return is_spawned && has_succeeded(child);
}

// The signal is let in only during a commit, because it would end the reading of commands.
void mask_signal(int how) {
  sigset_t signal;
  sigemptyset(&signal);
  sigaddset(&signal, SIGUSR1);
  pthread_sigmask(how, &signal, nullptr);
}

// Without SA_RESTART, so that each wait of the library is interrupted.
std::function<bool()> signals_to_this_thread() {
  struct sigaction action {};
  action.sa_handler = [](int) {
    const int before = errno;
    if (!writes_through(scratch)) ++faults;
    errno = before;
  };
  mask_signal(SIG_BLOCK);
  sigaction(SIGUSR1, &action, nullptr);
  return [thread = pthread_self()] { return pthread_kill(thread, SIGUSR1) == 0 && usleep(200) == 0; };
}

int disturb(const std::string& how) {
  const std::function<bool()> once = how == "vfork"         ? vfork_child
                                     : how == "fork"        ? fork_child
                                     : how == "posix_spawn" ? spawn_child
                                                            : signals_to_this_thread();
  is_disturbing = true;
  disturber = std::thread([once] {
    for (; is_disturbing; ++rounds) faults += once() ? 0 : 1;
  });
  return 0;
}

int calm_down(const std::string& /*nothing*/) {
  is_disturbing = false;
  disturber.join();
  return faults;
}

int open_database(const std::string& path) {
  sqlite3_close(db);
  if (const int code = sqlite3_open(path.c_str(), &db)) return code;
  sqlite3_busy_timeout(db, 3'600'000);
  return sqlite3_exec(db, "PRAGMA synchronous=OFF; PRAGMA temp_store=MEMORY; SELECT * FROM t", nullptr, nullptr,
                      nullptr);
}

int commit(const std::string& value) {
  mask_signal(SIG_UNBLOCK);
  const int code = sqlite3_exec(db, ("INSERT INTO t VALUES(" + value + ")").c_str(), nullptr, nullptr, nullptr);
  mask_signal(SIG_BLOCK);
  return code;
}

// Makes SQLite pause between the two headers of a commit frame, the first of which has no checksum. That is for longer
// than any leave to commit without asking. Returns how often it has paused.
int pause_before_checksums(const std::string& /*nothing*/) {
  static int pauses = 0;
  static off_t awaited = 0;
  const auto paused_pwrite = +[](int fd, const void* data, size_t size, off_t offset) {
    constexpr char kZeros[16] = {};
    const auto* const header = static_cast<const char*>(data);
    if (size == sizeof kRecord && memcmp(header + 4, kZeros, 4) != 0) {
      if (offset == awaited) ++pauses, usleep(1'200'000);
      awaited = memcmp(header + 8, kZeros, sizeof kZeros) == 0 ? offset : 0;
    }
    return pwrite(fd, data, size, offset);
  };
  sqlite3_vfs* const vfs = sqlite3_vfs_find("unix");
  for (const char* name : {"pwrite", "pwrite64"})
    vfs->xSetSystemCall(vfs, name, reinterpret_cast<sqlite3_syscall_ptr>(paused_pwrite));
  return pauses;
}

// The connection is left as it is, without its descriptors.
int replace_descriptors(const std::string& how) {
  db = nullptr;
  if (how == "dup2") return writes_through_all_descriptors() ? 0 : 1;
  if (syscall(SYS_close_range, 3, kDescriptors - 1, 0) == 0) return 0;
  for (int fd = 3; fd < kDescriptors; ++fd) syscall(SYS_close, fd);
  return 0;
}

int leave_free_descriptors(const std::string& count) {
  static std::vector<int> fillers;
  const rlimit few{64, 64};
  if (setrlimit(RLIMIT_NOFILE, &few) != 0) return -1;
  for (int fd = 0; (fd = dup(scratch)) >= 0;) fillers.push_back(fd);
  for (int left = std::stoi(count); left > 0; --left, fillers.pop_back()) close(fillers.back());
  return 0;
}

int become_user(const std::string& number) {
  const auto id = static_cast<uid_t>(std::stoi(number));
  return setgroups(0, nullptr) + setgid(id) + setuid(id);
}

void answer_commands();

int end_main_thread(const std::string& /*nothing*/) {
  std::thread([] {
    for (std::string state; state != "Z"; usleep(1000)) std::ifstream("/proc/self/stat") >> state >> state >> state;
    std::cout << 0 << std::endl;
    answer_commands();
  }).detach();
  pthread_exit(nullptr);
}

void answer_commands() {
  const std::map<std::string, std::function<int(const std::string&)>> commands = {
      {"open", open_database},
      {"commit", commit},
      {"sql", [](const std::string& sql) { return sqlite3_exec(db, sql.c_str(), nullptr, nullptr, nullptr); }},
      {"pause-before-checksums", pause_before_checksums},
      {"patience", [](const std::string& ms) { return sqlite3_busy_timeout(db, std::stoi(ms)); }},
      {"disturb", disturb},
      {"rounds", [](const std::string&) { return rounds.load(); }},
      {"calm", calm_down},
      {"replace-descriptors", replace_descriptors},
      {"free-descriptors", leave_free_descriptors},
      {"end-main-thread", end_main_thread},
      {"chroot", [](const std::string& path) { return chroot(path.c_str()) + chdir("/"); }},
      {"user", become_user},
      {"dlopen", [](const std::string& name) { return dlopen(name.c_str(), RTLD_NOW) ? 0 : 1; }}};
  for (std::string command, argument; std::cin >> command && std::getline(std::cin, argument);) {
    std::cout << commands.at(command)(argument.empty() ? "" : argument.substr(1)) << std::endl;
  }
  _exit(0);
}

}  // namespace

int main() {  // NOLINT(bugprone-exception-escape): a wrong command may end it
  const int file = open(".", O_TMPFILE | O_RDWR, 0600);
  scratch = fcntl(file, F_DUPFD, kDescriptors);
  close(file);
  answer_commands();
}
