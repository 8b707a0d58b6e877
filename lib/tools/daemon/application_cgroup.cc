#include "tools/daemon/application_cgroup.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <thread>
#include <vector>

namespace litefs {
namespace {

constexpr const char* kCgroupPrefix = "litefs-application-";
constexpr std::chrono::milliseconds kCgroupLookEvery{5};
constexpr int kCgroupLooksMax = 200;

// The directory of this process's cgroup; empty if it is not mounted at a usual place.
std::string own_cgroup() {
  std::ifstream memberships("/proc/self/cgroup");
  for (std::string line; std::getline(memberships, line);) {
    if (!line.starts_with("0::")) continue;
    for (const char* mount : {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}) {
      // A mount may have another root than this process's cgroup namespace.
      std::string directory = mount + line.substr(line.find('/'));
      std::ifstream members(directory + "/cgroup.procs");
      for (pid_t member = 0; members >> member;) {
        if (member == getpid()) return directory;
      }
    }
  }
  return "";
}

// Java, Node.js and Go size their heaps and thread pools by the limits of their own cgroup, and a child cgroup does not
// show its parent's. A child that gets controllers would change the application's share of the machine.
bool child_changes_limits(const std::string& cgroup) {
  for (const char* file : {"/memory.max", "/memory.high", "/cpu.max", "/cgroup.subtree_control"}) {
    std::string word;
    if (std::ifstream(cgroup + file) >> word && word != "max") return true;
  }
  return false;
}

std::vector<std::filesystem::path> child_cgroups(const std::string& cgroup) {
  std::vector<std::filesystem::path> children;
  std::error_code failed;
  for (std::filesystem::directory_iterator entry(cgroup, failed), end; entry != end; entry.increment(failed)) {
    if (entry->is_directory(failed)) children.push_back(entry->path());
  }
  return children;
}

// With the cgroups that the application has made in it. False: a process is left.
bool remove_cgroup_tree(const std::string& cgroup) {
  std::vector<std::filesystem::path> tree{cgroup};
  for (size_t i = 0; i < tree.size(); ++i) {
    for (std::filesystem::path& child : child_cgroups(tree[i])) tree.push_back(std::move(child));
  }
  for (; tree.size() > 1; tree.pop_back()) rmdir(tree.back().c_str());
  return rmdir(cgroup.c_str()) == 0 || errno != EBUSY;
}

}  // namespace

ApplicationCgroup ApplicationCgroup::create() {
  const std::string parent = own_cgroup();
  std::string path = parent + "/" + kCgroupPrefix + "XXXXXX";
  if (parent.empty() || child_changes_limits(parent) || !mkdtemp(path.data())) return {};
  ApplicationCgroup cgroup;
  // The application may read its cgroup's files as another user.
  if (cgroup.lock(path) && chmod(path.c_str(), 0755) == 0 && access((path + "/cgroup.kill").c_str(), W_OK) == 0) {
    cgroup.entrance_ = Descriptor(open((path + "/cgroup.procs").c_str(), O_WRONLY | O_CLOEXEC));
  }
  if (cgroup.entrance_.valid()) return cgroup;
  rmdir(path.c_str());
  return {};
}

void ApplicationCgroup::remove_abandoned() {
  const std::string parent = own_cgroup();
  if (parent.empty()) return;
  for (const std::filesystem::path& path : child_cgroups(parent)) {
    ApplicationCgroup abandoned;
    if (path.filename().string().starts_with(kCgroupPrefix) && abandoned.lock(path)) abandoned.remove();
  }
}

bool ApplicationCgroup::lock(const std::string& path) {
  path_ = path;
  lock_ = Descriptor(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return flock(lock_.get(), LOCK_EX | LOCK_NB) == 0;
}

bool ApplicationCgroup::contains(const std::string& process) const {
  if (path_.empty()) return false;
  const std::string name = path_.substr(path_.rfind('/')) + "/";
  std::ifstream memberships(process + "/cgroup");
  for (std::string line; std::getline(memberships, line);) {
    if (line.starts_with("0::")) return (line + "/").contains(name);
  }
  return false;
}

bool ApplicationCgroup::set_frozen(bool is_frozen) const {
  return !path_.empty() && (std::ofstream(path_ + "/cgroup.freeze") << is_frozen << std::flush).good();
}

void ApplicationCgroup::kill() const {
  if (!path_.empty()) std::ofstream(path_ + "/cgroup.kill") << "1";
}

void ApplicationCgroup::remove() const {
  if (path_.empty()) return;
  kill();
  for (int looks = 0; !remove_cgroup_tree(path_) && looks < kCgroupLooksMax; ++looks) {
    std::this_thread::sleep_for(kCgroupLookEvery);
  }
}

}  // namespace litefs
