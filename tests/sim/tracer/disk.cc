#include "disk.h"

#include <algorithm>
#include <filesystem>

#include "tracee.h"

namespace litefs::sim {
namespace {

namespace fs = std::filesystem;

constexpr Nanos kTick = 4 * kMilli;
constexpr uint64_t kWritebackOneIn = 24;
constexpr size_t kVersionsMax = 4;

std::map<std::string, struct stat> list(const std::string& directory) {
  std::map<std::string, struct stat> found;
  for (const fs::directory_entry& entry : fs::directory_iterator(directory)) {
    must(lstat(entry.path().c_str(), &found[entry.path().filename()]), "lstat");
  }
  return found;
}

}  // namespace

Disk::Disk(World& world, std::string top, Machine& machine, uint64_t number, bool may_lose_power)
    : world_(world),
      top_(std::move(top)),
      machine_(machine),
      number_(number),
      may_lose_power_(may_lose_power),
      dice_(world.seed, "disk" + std::to_string(number)) {
  struct stat file {};
  must(stat(top_.c_str(), &file), top_.c_str());
  device_ = file.st_dev;
  root_ = inode_of(file);
}

Nanos Disk::stamp() const { return machine_.clocks.wall(world_.now) / kTick * kTick; }

// A tmpfs does not use a number twice.
std::shared_ptr<Inode> Disk::inode_of(const struct stat& file) {
  std::shared_ptr<Inode>& inode = inodes_[file.st_ino];
  if (!inode) {
    inode = std::make_shared<Inode>();
    inode->number = ++last_number_;
    inode->born = inode->modified = inode->changed = inode->synced_modified = stamp();
  }
  inode->mode = file.st_mode;
  return inode;
}

void Disk::before_use(Inode& inode, const std::string& path, const Machine& user, bool writes) {
  if (may_lose_power_ && S_ISREG(inode.mode)) {
    if (user.is_operator()) {
      inode.is_synced_as_is = inode.is_synced_as_is || writes;
    } else if (std::exchange(inode.is_synced_as_is, false)) {
      inode.versions = {read_file(path)};
      inode.synced_modified = inode.modified;
    } else if (writes && inode.versions.size() < kVersionsMax && dice_.one_in(kWritebackOneIn)) {
      inode.versions.push_back(read_file(path));
    }
  }
  if (writes) inode.modified = inode.changed = stamp();
}

void Disk::after_naming(const Change& change, const Machine& user) {
  for (const Naming& naming : change) {
    naming.directory->modified = naming.directory->changed = stamp();
    if (!naming.inode) continue;
    naming.inode->changed = stamp();
    naming.inode->parent = naming.directory.get();
  }
  if (!may_lose_power_) return;
  unsynced_.push_back(change);
  if (user.is_operator()) make_durable([&](const Change& each) { return &each == &unsynced_.back(); });
}

void Disk::sync(const std::shared_ptr<Inode>& inode, const std::string& path) {
  if (!may_lose_power_) return;
  inode->synced_modified = inode->modified;
  if (S_ISREG(inode->mode)) {
    inode->versions = {read_file(path)};
    return;
  }
  std::set<const Inode*> way;
  for (const Inode* step = inode.get(); step && way.insert(step).second;) step = step->parent;
  make_durable([&](const Change& change) {
    return std::any_of(change.begin(), change.end(),
                       [&](const Naming& each) { return each.directory == inode || way.contains(each.inode.get()); });
  });
}

template <class Choice>
void Disk::make_durable(Choice is_chosen) {
  std::set<std::pair<uint64_t, std::string>> names;
  std::vector<bool> is_due(unsynced_.size());
  for (size_t i = unsynced_.size(); i-- > 0;) {
    is_due[i] = is_chosen(unsynced_[i]);
    for (const Naming& each : unsynced_[i])
      is_due[i] = is_due[i] || names.contains({each.directory->number, each.name});
    if (!is_due[i]) continue;
    for (const Naming& each : unsynced_[i]) names.emplace(each.directory->number, each.name);
  }
  std::vector<Change> left;
  for (size_t i = 0; i < unsynced_.size(); ++i) {
    if (!is_due[i]) {
      left.push_back(std::move(unsynced_[i]));
      continue;
    }
    for (const auto& [directory, name, inode] : unsynced_[i]) {
      directory->synced_entries.erase(name);
      if (inode) directory->synced_entries[name] = inode;
    }
  }
  unsynced_ = std::move(left);
}

void Disk::cut_power() {
  struct stat file {};
  if (stat(top_.c_str(), &file) != 0 || file.st_dev != device_) return;  // unmounted
  if (!may_lose_power_) throw std::runtime_error("the power of " + top_ + " was not meant to fail");
  // No change of a name, those up to some moment as with a journal, or any.
  const size_t way = dice_.below(3);
  const Change* const end = unsynced_.data() + dice_.below(unsynced_.size() + 1);
  make_durable([&](const Change& change) { return way == 1 ? &change < end : way == 2 && dice_.one_in(2); });
  unsynced_.clear();
  collect(top_);
  std::map<const Inode*, std::string> placed;
  restore(top_, *root_, placed);
}

// Takes each file's latest content, and empties the tmpfs.
void Disk::collect(const std::string& directory) {
  for (const auto& [name, file] : list(directory)) {
    if (file.st_dev != device_) continue;
    const std::string path = fs::path(directory) / name;
    Inode& inode = *inode_of(file);
    if (S_ISDIR(file.st_mode)) collect(path);
    if (S_ISLNK(file.st_mode)) inode.versions = {fs::read_symlink(path)};
    if (S_ISREG(file.st_mode)) {
      if (std::exchange(inode.is_synced_as_is, false)) {
        inode.versions.clear();
        inode.synced_modified = inode.modified;
      }
      inode.versions.push_back(read_file(path));
    }
    std::error_code holds_a_mount;
    fs::remove(path, holds_a_mount);
  }
}

void Disk::restore(const std::string& directory, Inode& wanted, std::map<const Inode*, std::string>& placed) {
  for (const auto& [name, inode] : wanted.synced_entries) {
    const std::string path = fs::path(directory) / name;
    if (const auto [first, is_new] = placed.emplace(inode.get(), path); !is_new) {
      if (S_ISREG(inode->mode)) fs::create_hard_link(first->second, path);
      continue;
    }
    if (S_ISDIR(inode->mode)) {
      fs::create_directory(path);
    } else if (S_ISREG(inode->mode)) {
      inode->versions = {surviving_content(*inode)};
      inode->modified = inode->synced_modified = dice_.among({inode->synced_modified, inode->modified});
      write_file(path, inode->versions[0]);
    } else if (S_ISLNK(inode->mode) && !inode->versions[0].empty()) {
      fs::create_symlink(inode->versions[0], path);
    } else if (!S_ISSOCK(inode->mode) || mknod(path.c_str(), S_IFSOCK, 0) != 0) {
      continue;
    }
    struct stat file {};
    must(lstat(path.c_str(), &file), "lstat");
    if (file.st_dev != device_) continue;
    if (!S_ISLNK(inode->mode)) must(chmod(path.c_str(), inode->mode & ALLPERMS), "chmod");
    inodes_[file.st_ino] = inode;
    if (S_ISDIR(inode->mode)) restore(path, *inode, placed);
  }
}

std::string Disk::surviving_content(const Inode& inode) {
  const auto any_version = [&]() -> const std::string& { return inode.versions[dice_.below(inode.versions.size())]; };
  std::string content = any_version();
  const auto block = dice_.among<size_t>({0, 4096, 512});
  for (size_t at = 0; block != 0 && at < content.size(); at += block) {
    const std::string& version = any_version();
    const size_t size = std::min(block, content.size() - at);
    // A version that is shorter may also leave a hole.
    if (at >= version.size() && (inode.versions[0].size() > at || dice_.one_in(2))) continue;
    if (at >= inode.versions[0].size()) std::fill_n(&content[at], size, 0);
    if (at < version.size()) version.copy(&content[at], size, at);
  }
  return content;
}

}  // namespace litefs::sim
