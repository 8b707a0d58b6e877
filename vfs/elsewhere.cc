#include "vfs/elsewhere.h"

#include <atomic>
#include <filesystem>

namespace litefs {
namespace {

constinit std::atomic<bool> told{false};

}  // namespace

void DatabasesRoot::set(const std::string& root) {
  const Root* before = last_.load();
  if (before && before->path == root) return;
  last_ = new Root{root, before};
}

bool DatabasesRoot::leads_elsewhere(const char* name) const {
  const Root* root = last_.load();
  if (!root || !name || !*name) return false;
  const std::filesystem::path asked = name[0] == '/' ? std::string(name) : root->path + "/" + name;
  std::error_code error;
  const std::string path = std::filesystem::weakly_canonical(asked, error).string();
  return !error && lies_elsewhere(path.c_str());
}

bool DatabasesRoot::lies_elsewhere(const char* path) const {
  const Root* root = last_.load();
  if (!root) return false;
  return std::string_view(path).substr(0, root->path.size() + 1) != root->path + "/";
}

bool is_first_elsewhere() { return !told.exchange(true); }

}  // namespace litefs
