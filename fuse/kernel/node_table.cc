#include "fuse/kernel/node_table.h"

#include <algorithm>
#include <cerrno>
#include <random>

namespace litefs {

namespace {
// Names without a node, from creations that failed, may be this many more than the nodes.
constexpr size_t kSpareNamesMax = 64;

std::pair<uint64_t, uint64_t> key_of(const FileIdentity& identity) { return {identity.device, identity.inode}; }
}  // namespace

int until_settled(NameState& name, const std::function<int(uint64_t remakes)>& attempt) {
  constexpr int kAttemptsMax = 10;
  if (name.file.kind != FileKind::kDatabase) return attempt(0);
  const auto remakes_now = [&] {
    MutexLock lock(name.mutex);
    return name.remakes;
  };
  for (int i = 0; i < kAttemptsMax; ++i) {
    const uint64_t remakes = remakes_now();
    const int error = attempt(remakes);
    if (error == 0 || remakes_now() == remakes) return error;
  }
  return EBUSY;
}

// Ids are inode numbers. A connection of an earlier mount then finds another number under its database's path, and
// SQLite neither begins a journal for it nor removes its WAL (SQLITE_FCNTL_HAS_MOVED). They fit programs of 32 bits.
uint64_t first_node_id() { return kRootNode + 1 + std::random_device()() % (1u << 30); }

std::shared_ptr<NameState> NodeTable::name(const std::string& text) {
  MutexLock lock(mutex_);
  Name& known = names_[text];
  std::shared_ptr<NameState> state = known.state.lock();
  if (!state) {
    state = std::make_shared<NameState>(text);
    known.state = state;
    sweep_names();
  }
  return state;
}

void NodeTable::sweep_names() {
  if (names_.size() <= 2 * nodes_.size() + kSpareNamesMax) return;
  std::erase_if(names_, [](const auto& named) { return named.second.state.expired(); });
}

NodeView NodeTable::view(const Entry& entry) {
  return {entry.node, entry.file, entry.unlinked, entry.pages_doubtful ? entry.doubts + 1 : 0, entry.pages_dropped};
}

std::optional<NodeView> NodeTable::find(uint64_t id) {
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end()) return std::nullopt;
  return view(it->second);
}

NodeTable::Entry& NodeTable::add(FileNode node) {
  node.id = next_id_++;
  names_[node.name->text].node = node.id;
  uint64_t id = node.id;
  Entry& entry = nodes_[id];
  entry.node = std::move(node);
  return entry;
}

NodeView NodeTable::look_up(const std::shared_ptr<NameState>& name, const struct stat& info) {
  const FileIdentity identity = FileIdentity::of(info);
  const bool is_directory = S_ISDIR(info.st_mode);
  MutexLock lock(mutex_);
  auto it = nodes_.find(names_[name->text].node);
  if (it != nodes_.end()) {
    const FileNode& known = it->second.node;
    if (known.identity != identity || known.is_virtual || known.is_directory != is_directory) {
      lose_name(it->second, *name);
      it = nodes_.end();
    }
  }
  FileNode made{.id = 0, .name = name, .identity = identity, .is_virtual = false, .is_directory = is_directory};
  Entry& entry = it != nodes_.end() ? it->second : add(std::move(made));
  ++entry.lookups;
  return view(entry);
}

NodeView NodeTable::look_up_virtual(const std::string& text) {
  std::shared_ptr<NameState> state = name(text);
  MutexLock lock(mutex_);
  auto it = nodes_.find(names_[text].node);
  if (it != nodes_.end() && !it->second.node.is_virtual) {
    it->second.unlinked = true;
    it = nodes_.end();
  }
  Entry& entry = it != nodes_.end()
                     ? it->second
                     : add({.id = 0, .name = state, .identity = {}, .is_virtual = true, .is_directory = false});
  ++entry.lookups;
  return view(entry);
}

void NodeTable::forget(uint64_t id, uint64_t lookups) {
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end()) return;
  it->second.lookups -= std::min(lookups, it->second.lookups);
  drop_if_unused(id);
}

void NodeTable::drop_if_unused(uint64_t id) {
  auto it = nodes_.find(id);
  if (it->second.lookups > 0 || it->second.opens > 0) return;
  auto named = names_.find(it->second.node.name->text);
  if (named != names_.end() && named->second.node == id) named->second.node = 0;
  if (it->second.node.is_local) forget_identity(it->second);
  nodes_.erase(it);
  if (named != names_.end() && named->second.state.expired()) names_.erase(named);
}

void NodeTable::lose_name(Entry& entry, NameState& name) {
  entry.unlinked = true;
  if (!view(entry).is_deleted_database()) return;
  name.open_files -= std::min(name.open_files, entry.opens);
  name.closed.notify_all();
}

void NodeTable::unlink(NameState& name) {
  MutexLock lock(mutex_);
  auto named = names_.find(name.text);
  if (named == names_.end()) return;
  auto it = nodes_.find(named->second.node);
  if (it != nodes_.end()) lose_name(it->second, name);
  named->second.node = 0;
}

void NodeTable::rename(const NameState& from, const std::shared_ptr<NameState>& to) {
  MutexLock lock(mutex_);
  Name& target = names_[to->text];
  if (auto old = nodes_.find(target.node); old != nodes_.end()) {
    old->second.unlinked = true;
    if (old->second.node.is_local) forget_identity(old->second);
  }
  target.node = 0;
  auto named = names_.find(from.text);
  if (named == names_.end()) return;
  auto it = nodes_.find(named->second.node);
  named->second.node = 0;
  if (it == nodes_.end()) return;
  it->second.node.name = to;
  target.node = it->first;
}

uint64_t NodeTable::id_of(const std::string& name) {
  MutexLock lock(mutex_);
  auto named = names_.find(name);
  return named == names_.end() ? 0 : named->second.node;
}

std::vector<NodeView> NodeTable::open_nodes(const std::string& name) {
  MutexLock lock(mutex_);
  std::vector<NodeView> open;
  auto named = names_.find(name);
  if (named == names_.end()) return open;
  for (uint64_t id : named->second.open) open.push_back(view(nodes_.at(id)));
  return open;
}

std::optional<bool> NodeTable::add_open(uint64_t id, const std::shared_ptr<const BackingFile>& file) {
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end()) return std::nullopt;
  Entry& entry = it->second;
  if (entry.opens++ == 0) {
    entry.file = file;
    names_[entry.node.name->text].open.insert(id);
  }
  CHECK(entry.file == file);
  return may_keep_pages(entry);
}

// The kernel drops the pages when it gets an open's answer. One that comes at the same time may get its own before: so
// each has them dropped before it reads.
bool NodeTable::may_keep_pages(Entry& entry) {
  entry.pages_dropped = entry.pages_doubtful;
  return !entry.pages_doubtful;
}

void NodeTable::doubt_pages(uint64_t id) {
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end()) return;
  it->second.pages_doubtful = true;
  it->second.pages_dropped = false;
  ++it->second.doubts;
}

void NodeTable::end_doubts(uint64_t id, uint64_t doubts) {
  MutexLock lock(mutex_);
  const auto it = nodes_.find(id);
  if (it != nodes_.end() && it->second.doubts + 1 == doubts) it->second.pages_doubtful = false;
}

bool NodeTable::remove_open(uint64_t id) {
  // Closed after the mutex is free: closing a file may take its time.
  std::shared_ptr<const BackingFile> last;
  MutexLock lock(mutex_);
  auto it = nodes_.find(id);
  if (it == nodes_.end() || it->second.opens == 0) return false;
  Entry& entry = it->second;
  closed_.notify_all();
  if (--entry.opens == 0) {
    entry.stays_open = false;
    last = std::move(entry.file);
    names_[entry.node.name->text].open.erase(id);
    const bool were_dropped = std::exchange(entry.pages_dropped, false);
    entry.pages_doubtful = last->mode() == IoMode::kPassthrough || (entry.pages_doubtful && !were_dropped);
  }
  drop_if_unused(id);
  return true;
}

size_t NodeTable::size() {
  MutexLock lock(mutex_);
  return nodes_.size();
}

// ---- ordinary files ----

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
