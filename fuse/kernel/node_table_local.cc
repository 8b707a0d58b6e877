// Nodes of ordinary files (local_files.h) and what becomes of them.

#include <vector>

#include "fuse/kernel/node_table.h"

namespace litefs {

namespace {

std::pair<uint64_t, uint64_t> key_of(const FileIdentity& identity) { return {identity.device, identity.inode}; }

}  // namespace

// A real file's number may be another file's as soon as its last name is gone.
void NodeTable::forget_identity(const Entry& entry) {
  auto it = local_.find(key_of(entry.node.identity));
  if (it != local_.end() && it->second == entry.node.id) local_.erase(it);
}

NodeView NodeTable::look_up_local(const std::shared_ptr<NameState>& name, const struct stat& info) {
  const FileIdentity identity = FileIdentity::of(info);
  MutexLock lock(mutex_);
  auto linked = local_.find(key_of(identity));
  const uint64_t known = linked == local_.end() ? 0 : linked->second;
  const uint64_t named = names_[name->text].node;
  if (auto other = nodes_.find(named); other != nodes_.end() && named != known) lose_name(other->second, *name);
  if (known == 0) {
    Entry& made = add({.id = 0, .name = name, .identity = identity, .is_local = true});
    local_[key_of(identity)] = made.node.id;
    ++made.lookups;
    return view(made);
  }
  Entry& entry = nodes_.at(known);
  entry.node.name = name;
  entry.unlinked = false;
  names_[name->text].node = known;
  ++entry.lookups;
  return view(entry);
}

void NodeTable::unlink_local(const NameState& name, const struct stat& info, bool last) {
  MutexLock lock(mutex_);
  if (auto named = names_.find(name.text); named != names_.end()) named->second.node = 0;
  auto linked = local_.find(key_of(FileIdentity::of(info)));
  if (linked == local_.end()) return;
  Entry& entry = nodes_.at(linked->second);
  // Of its other names a LOOKUP tells, which the kernel makes when it gets ESTALE.
  if (last || entry.node.name->text == name.text) entry.unlinked = true;
  if (last) local_.erase(linked);
}

void NodeTable::give_name(uint64_t id, const std::string& text) {
  Name& name = names_[text];
  std::shared_ptr<NameState> state = name.state.lock();
  if (!state) {
    state = std::make_shared<NameState>(text);
    name.state = state;
  }
  name.node = id;
  Entry& entry = nodes_.at(id);
  entry.node.name = state;
  entry.unlinked = false;
}

void NodeTable::rename_local(const std::string& from, const std::string& to) {
  MutexLock lock(mutex_);
  if (auto old = names_.find(to); old != names_.end()) {
    if (auto it = nodes_.find(old->second.node); it != nodes_.end()) {
      it->second.unlinked = true;
      if (it->second.node.is_local) forget_identity(it->second);
    }
    old->second.node = 0;
  }
  std::vector<std::pair<uint64_t, std::string>> moved;
  for (auto& [text, name] : names_) {
    const bool below = text.size() > from.size() && text[from.size()] == '/' && text.starts_with(from);
    if (!below && text != from) continue;
    auto it = nodes_.find(name.node);
    if (it != nodes_.end() && !it->second.node.is_virtual) moved.emplace_back(name.node, to + text.substr(from.size()));
    name.node = 0;
  }
  for (const auto& [id, text] : moved) give_name(id, text);
}

std::optional<NodeTable::LocalOpen> NodeTable::add_local_open(uint64_t id, std::shared_ptr<const BackingFile> file) {
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end() || !it->second.node.is_local) return std::nullopt;
  Entry& entry = it->second;
  if (entry.opens++ == 0) entry.file = std::move(file);
  return LocalOpen{entry.file, may_keep_pages(entry)};
}

bool NodeTable::wait_for_closes(uint64_t id, uint64_t opens) {
  const auto deadline = std::chrono::steady_clock::now() + kCloseMax;
  MutexLock lock(mutex_);
  for (bool has_time = true;; has_time = closed_.wait_until(mutex_, deadline)) {
    const auto it = nodes_.find(id);
    if (it == nodes_.end() || !it->second.node.is_local || it->second.opens <= opens) return true;
    if (it->second.stays_open || !has_time) return false;
  }
}

bool NodeTable::give_up_closes(uint64_t id) {
  MutexLock lock(mutex_);
  const auto it = nodes_.find(id);
  return it != nodes_.end() && it->second.opens != 0 && !std::exchange(it->second.stays_open, true);
}

uint64_t NodeTable::become_database(uint64_t id, const std::shared_ptr<NameState>& name, bool begun) {
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end()) return 0;
  Entry& entry = it->second;
  forget_identity(entry);
  entry.node.is_local = false;
  entry.node.was_local = begun;
  entry.node.name = name;
  entry.unlinked = false;
  names_[name->text].node = id;
  return entry.opens;
}

}  // namespace litefs
