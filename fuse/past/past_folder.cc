#include "fuse/past/past_folder.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string_view>

#include "fuse/kernel/node_table.h"
#include "fuse/kernel/open_flags.h"
#include "fuse/kernel/open_replies.h"

namespace litefs {
namespace {

constexpr const char* kPastFolderName = ".at";
constexpr double kNoCompanionSeconds = 86400;
constexpr ino_t kUnlistedInode = 0xffffffff;

bool is_absence(const Error& error) {
  return error.code() == ErrorCode::kNotFound || error.code() == ErrorCode::kInvalid;
}

StoreRequests::Outcome refusal_outcome(int error, bool is_kept) {
  return {[error](fuse_req* request) { fuse_reply_err(request, error); }, is_kept};
}

// The database that has the name now may take rights away, but gives none: it may be another user's new database.
mode_t narrowed_mode(const Permissions& stored, const struct stat& present) {
  constexpr mode_t kAllRead = S_IRGRP | S_IROTH;
  if (present.st_uid == stored.uid && present.st_gid == stored.gid) return stored.mode & present.st_mode;
  if ((present.st_mode & kAllRead) == kAllRead) return stored.mode;
  return present.st_uid == stored.uid ? stored.mode & S_IRWXU : 0;
}

}  // namespace

std::string PastFolder::Place::text() const {
  return kPastFolderName + (point.empty() ? "" : "/" + point) + (name.empty() ? "" : "/" + name);
}

std::string PastFolder::PastNode::key() const {
  if (!file) return place.text();
  return hex16(file->id.value) + hex16(file->position.epoch.value) + position_text(file->position) + place.text();
}

PastFolder::PastFolder(PastStates& states, StatPresent stat_present, const Log& log)
    : states_(states), stat_present_(std::move(stat_present)), log_(log), next_id_(kNodeMin + first_node_id()) {}

bool PastFolder::has_name(uint64_t parent, const char* entry) const {
  if (parent != kRootNode) return has_node(parent);
  struct stat info = {};
  return std::string_view(entry) == kPastFolderName && stat_present_(kPastFolderName, &info) == ENOENT;
}

bool PastFolder::stop(Deadline deadline) {
  states_.cancel();
  return requests_.stop(deadline);
}

int PastFolder::explain(const std::string& path, const Error& error) {
  if (error.code() == ErrorCode::kCancelled) return ESHUTDOWN;
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  MutexLock lock(mutex_);
  log_.line(is_absence(error) ? LogLevel::kInfo : LogLevel::kWarning, "an earlier state cannot be read", path,
            error_code_name(error.code()), std::chrono::duration_cast<std::chrono::milliseconds>(now).count())
      .kv("file", path)
      .error(error);
  if (is_absence(error)) return ENOENT;
  return error.code() == ErrorCode::kBusy ? EBUSY : EIO;
}

// ---- names ----

void PastFolder::lookup(fuse_req* request, uint64_t parent, const std::string& entry) {
  if (parent == kRootNode) return reply_entry(request, {});
  const std::optional<PastNode> directory = node_of(parent);
  if (!directory) return static_cast<void>(fuse_reply_err(request, ESTALE));
  Place place = directory->place;
  if (place.point.empty()) {
    place.point = entry;
  } else if (FileName::parse(entry).kind == FileKind::kDatabase) {
    place.name += (place.name.empty() ? "" : "/") + entry;
  } else {
    // SQLite looks for a journal and a WAL in each transaction.
    fuse_entry_param none = {};
    none.entry_timeout = kNoCompanionSeconds;
    return static_cast<void>(fuse_reply_entry(request, &none));
  }
  const Result<RestorePoint> point = states_.point_of(place.point);
  if (!point.ok()) return static_cast<void>(fuse_reply_err(request, explain(place.text(), point.error())));
  if (place.name.empty() || has_open_file_in(place)) return reply_entry(request, {.place = place});
  requests_.run(request, "lookup " + place.text(), [this, place, point] { return find(place, point.value()); });
}

// What is found is kept. So the stat() and the open() of a program find one file, and the store is asked once.
StoreRequests::Outcome PastFolder::find(const Place& place, const RestorePoint& point) {
  const Result<std::shared_ptr<PastDatabase>> opened = states_.open(place.name, point);
  if (opened.ok()) {
    const auto answer = [this, place, state = opened.value()](fuse_req* request) {
      reply_entry(request, {.place = place, .file = state->info(), .state = state});
    };
    return {answer, true};
  }
  // After an error the kernel asks again at once.
  if (!is_absence(opened.error())) return refusal_outcome(explain(place.text(), opened.error()), true);
  const Result<Listing> listing = list(place, point);
  if (listing.ok() && !listing.value().empty()) {
    return {[this, place](fuse_req* request) { reply_entry(request, {.place = place}); }, true};
  }
  return refusal_outcome(explain(place.text(), listing.ok() ? opened.error() : listing.error()), false);
}

bool PastFolder::has_open_file_in(const Place& directory) {
  const std::string prefix = directory.text() + "/";
  MutexLock lock(mutex_);
  return std::any_of(handles_.begin(), handles_.end(),
                     [&](const auto& handle) { return handle.second.path.starts_with(prefix); });
}

void PastFolder::reply_entry(fuse_req* request, const PastNode& node) {
  fuse_entry_param entry = {};
  {
    MutexLock lock(mutex_);
    entry.ino = ids_.try_emplace(node.key(), next_id_++).first->second;
    PastNode& known = nodes_[entry.ino];
    const uint64_t lookups = known.lookups;
    known = node;
    known.lookups = lookups + 1;
  }
  const int error = attributes(node, entry.ino, &entry.attr);
  if (error) fuse_reply_err(request, error);
  if (error || fuse_reply_entry(request, &entry) != 0) forget(entry.ino, 1);
}

void PastFolder::forget(uint64_t id, uint64_t lookups) {
  MutexLock lock(mutex_);
  const auto node = nodes_.find(id);
  if (node == nodes_.end()) return;
  node->second.lookups -= std::min(lookups, node->second.lookups);
  if (node->second.lookups != 0) return;
  ids_.erase(node->second.key());
  nodes_.erase(node);
}

std::optional<PastFolder::PastNode> PastFolder::node_of(uint64_t id) {
  MutexLock lock(mutex_);
  const auto node = nodes_.find(id);
  return node == nodes_.end() ? std::nullopt : std::optional(node->second);
}

// The kernel checks the caller's rights by these. The bits for writing stay, so that a copy is an ordinary database.
int PastFolder::attributes(const PastNode& node, uint64_t id, struct stat* info) const {
  struct stat present = {};
  const int error = stat_present_(node.place.name, &present);
  if (error && error != ENOENT && error != ENOTDIR) return error;
  *info = {};
  info->st_uid = geteuid();
  info->st_gid = getegid();
  if (node.file) {
    // Whoever makes a database of a name that is free must not gain the one that had it.
    const bool is_known = node.file->permissions && !node.file->has_successor;
    const Permissions stored = is_known ? *node.file->permissions : Permissions{info->st_uid, info->st_gid, 0600};
    const mode_t mode = !error && S_ISREG(present.st_mode) ? narrowed_mode(stored, present) : stored.mode;
    info->st_mode = S_IFREG | (mode & 0666);
    info->st_uid = stored.uid;
    info->st_gid = stored.gid;
    info->st_size = static_cast<off_t>(node.file->size_bytes());
    info->st_blocks = info->st_size / 512;
    info->st_mtim = {.tv_sec = node.file->time_ms / 1000, .tv_nsec = node.file->time_ms % 1000 * 1'000'000};
    info->st_atim = info->st_ctim = info->st_mtim;
  } else if (!error && S_ISDIR(present.st_mode)) {
    *info = present;
  } else {
    // The backup does not know who could enter a directory that is gone.
    info->st_mode = S_IFDIR | 0755;
  }
  info->st_ino = id;
  info->st_nlink = 1;
  return 0;
}

void PastFolder::getattr(fuse_req* request, uint64_t id) {
  const std::optional<PastNode> node = node_of(id);
  struct stat info = {};
  const int error = node ? attributes(*node, id, &info) : ESTALE;
  error ? fuse_reply_err(request, error) : fuse_reply_attr(request, &info, 0);
}

// ---- open files and directories ----

void PastFolder::open(fuse_req* request, uint64_t id, int flags) {
  if (writes(flags)) return static_cast<void>(fuse_reply_err(request, EROFS));
  const std::optional<PastNode> node = node_of(id);
  std::shared_ptr<PastDatabase> state = node ? node->state.lock() : nullptr;
  // The kernel then looks the name up again.
  if (!state) return static_cast<void>(fuse_reply_err(request, ESTALE));
  reply_open(request, {.path = node->place.text(), .state = std::move(state)});
}

void PastFolder::reply_open(fuse_req* request, Handle handle) {
  OpenReply reply = {};
  reply.open_flags = handle.state ? FOPEN_DIRECT_IO | FOPEN_NOFLUSH : 0;
  {
    MutexLock lock(mutex_);
    if (handles_.size() < kHandlesMax) {
      reply.fh = next_id_++;
      handles_.emplace(reply.fh, std::move(handle));
    }
  }
  if (reply.fh == 0) return static_cast<void>(fuse_reply_err(request, EMFILE));
  if (send_reply(request, reply)) return;
  MutexLock lock(mutex_);
  handles_.erase(reply.fh);
}

PastFolder::Handle PastFolder::handle_of(uint64_t handle) {
  MutexLock lock(mutex_);
  const auto found = handles_.find(handle);
  return found == handles_.end() ? Handle() : found->second;
}

void PastFolder::release(fuse_req* request, uint64_t handle) {
  const Handle last = handle_of(handle);  // so that the state ends without the mutex
  {
    MutexLock lock(mutex_);
    handles_.erase(handle);
  }
  fuse_reply_err(request, 0);
}

void PastFolder::read(fuse_req* request, uint64_t handle, size_t size, off_t offset) {
  const Handle file = handle_of(handle);
  if (!file.state) return static_cast<void>(fuse_reply_err(request, EBADF));
  const std::string key = "read " + std::to_string(handle) + " " + std::to_string(offset) + " " + std::to_string(size);
  requests_.run(request, key, [this, file, size, offset]() -> StoreRequests::Outcome {
    const auto bytes = std::make_shared<Bytes>(size);
    const Result<size_t> read = file.state->read(static_cast<uint64_t>(offset), *bytes);
    if (!read.ok()) {
      // The file is there, whatever the store lacks.
      const Error& error = read.error();
      return refusal_outcome(explain(file.path, is_absence(error) ? Error(ErrorCode::kIo, error.message()) : error),
                             false);
    }
    return {[bytes, count = read.value()](fuse_req* waiting) {
      fuse_reply_buf(waiting, reinterpret_cast<const char*>(bytes->data()), count);
    }};
  });
}

Result<PastFolder::Listing> PastFolder::list(const Place& directory, const RestorePoint& point) {
  const std::string prefix = directory.name.empty() ? "" : directory.name + "/";
  std::map<std::string, mode_t> entries;
  for (const std::string& name : TRY(states_.names(point))) {
    if (!name.starts_with(prefix)) continue;
    const size_t slash = name.find('/', prefix.size());
    entries.emplace(name.substr(0, slash).substr(prefix.size()), slash == std::string::npos ? S_IFREG : S_IFDIR);
  }
  return Listing(entries.begin(), entries.end());
}

// The names are fetched here: for READDIR the kernel locks the directory.
void PastFolder::opendir(fuse_req* request, uint64_t id) {
  const std::optional<PastNode> node = node_of(id);
  if (!node) return static_cast<void>(fuse_reply_err(request, ESTALE));
  const Place place = node->place;
  if (place.point.empty()) return reply_open(request, {.listing = std::make_shared<Listing>()});
  requests_.run(request, "list " + place.text(), [this, place]() -> StoreRequests::Outcome {
    const Result<RestorePoint> point = states_.point_of(place.point);
    Result<Listing> listing = point.ok() ? list(place, point.value()) : point.error();
    if (!listing.ok()) return refusal_outcome(explain(place.text(), listing.error()), false);
    const Handle handle{.listing = std::make_shared<Listing>(std::move(listing).value())};
    return {[this, handle](fuse_req* waiting) { reply_open(waiting, handle); }};
  });
}

void PastFolder::readdir(fuse_req* request, uint64_t handle, size_t size, off_t offset) {
  const std::shared_ptr<const Listing> listing = handle_of(handle).listing;
  if (!listing) return static_cast<void>(fuse_reply_err(request, EBADF));
  const Listing dots = {{".", S_IFDIR}, {"..", S_IFDIR}};
  std::vector<char> buffer(size);
  size_t used = 0;
  for (auto i = static_cast<size_t>(offset); i < dots.size() + listing->size(); ++i) {
    const auto& [name, type] = i < dots.size() ? dots[i] : (*listing)[i - dots.size()];
    struct stat info = {};
    info.st_mode = type;
    info.st_ino = kUnlistedInode;
    const size_t needed =
        fuse_add_direntry(request, buffer.data() + used, size - used, name.c_str(), &info, static_cast<off_t>(i + 1));
    if (needed > size - used) break;
    used += needed;
  }
  fuse_reply_buf(request, buffer.data(), used);
}

}  // namespace litefs
