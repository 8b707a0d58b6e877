#include "env/tree_watch.h"

#include <cerrno>
#include <utility>

#include "env/file.h"

namespace litefs {
namespace {

constexpr uint32_t kEventsOfNames =
    IN_CREATE | IN_DELETE | IN_MOVE | IN_ATTRIB | IN_DELETE_SELF | IN_MOVE_SELF | IN_EXCL_UNLINK | IN_ONLYDIR;

bool lies_in(const std::string& path, const std::string& top) {
  return path.starts_with(top) && (path.size() == top.size() || path[top.size()] == '/');
}

}  // namespace

int open_inotify() { return inotify_init1(IN_NONBLOCK | IN_CLOEXEC); }

void each_inotify_event(const char* events, size_t size, const std::function<void(const inotify_event&)>& visit) {
  for (size_t at = 0; at < size;) {
    const auto* event = reinterpret_cast<const inotify_event*>(events + at);
    visit(*event);
    at += sizeof *event + event->len;
  }
}

Result<int> TreeWatch::add(const std::string& real_path, uint32_t mask) const {
  const int watch = inotify_add_watch(inotify_, real_path.c_str(), mask);
  if (watch >= 0) return watch;
  if (errno != ENOSPC) return errno_error(errno, "watch " + real_path);
  return Error(ErrorCode::kNoSpace, "watch " + real_path + ": fs.inotify.max_user_watches is too low");
}

Status TreeWatch::add_directory(const std::string& real_path, const std::string& path, bool is_top) {
  const int watch = TRY(add(real_path, kEventsOfNames | IN_CLOSE_WRITE | (scope_ == Scope::kContent ? IN_MODIFY : 0)));
  directories_[watch] = {path, is_top};
  return {};
}

Result<bool> TreeWatch::add_file(const std::string& real_path, const std::string& path, Use use) {
  const int watch = TRY(add(real_path, IN_ONESHOT | (use == Use::kRead ? IN_ACCESS | IN_DONT_FOLLOW : IN_MODIFY)));
  return std::exchange(files_[watch], path) != path;
}

void TreeWatch::remove_file(const std::string& path) {
  std::erase_if(files_, [&](const auto& file) {
    if (file.second == path) inotify_rm_watch(inotify_, file.first);
    return file.second == path;
  });
}

void TreeWatch::take(const inotify_event& event, const Tell& tell) {
  if (event.mask & IN_Q_OVERFLOW) {
    end_batch(tell);
    return tell({.kind = TreeEvent::Kind::kLostTrack});
  }
  if (const auto file = files_.find(event.wd); file != files_.end()) {
    const bool is_used = (event.mask & (IN_ACCESS | IN_MODIFY)) != 0;
    return tell({is_used ? TreeEvent::Kind::kFileUsed : TreeEvent::Kind::kFileGone, files_.extract(file).mapped()});
  }
  const auto found = directories_.find(event.wd);
  if (found == directories_.end()) return;
  const Directory directory = found->second;
  if (event.mask & IN_IGNORED) directories_.erase(found);
  if (event.len == 0) return take_of_directory(event, directory, tell);
  take_of_name(event, (directory.path.empty() ? "" : directory.path + "/") + event.name, tell);
}

void TreeWatch::take_of_directory(const inotify_event& event, const Directory& directory, const Tell& tell) {
  const auto tell_of = [&](TreeEvent::Kind kind) { tell({kind, directory.path, true}); };
  if (event.mask & IN_UNMOUNT) tell_of(TreeEvent::Kind::kUnmounted);
  if (!directory.is_top) return;  // its parent tells the same
  if (event.mask & IN_ATTRIB) tell_of(TreeEvent::Kind::kAttributes);
  if ((event.mask & (IN_DELETE_SELF | IN_MOVE_SELF)) == 0) return;
  end_batch(tell);
  end_watches_from(directory.path);
  tell_of(TreeEvent::Kind::kTopGone);
}

void TreeWatch::take_of_name(const inotify_event& event, const std::string& path, const Tell& tell) {
  const bool is_directory = (event.mask & IN_ISDIR) != 0;
  if ((event.mask & IN_MOVED_TO) && departure_ && departure_->cookie == event.cookie) {
    const std::string from = std::move(departure_->path);
    departure_.reset();
    for (auto at = directories_.begin(); is_directory && at != directories_.end(); ++at) {
      if (lies_in(at->second.path, from)) at->second.path.replace(0, from.size(), path);
    }
    return tell({TreeEvent::Kind::kMoved, path, is_directory, from});
  }
  // Another process's write can come between the two halves of a rename. No other change of that name can.
  const bool is_of_content = (event.mask & (IN_MODIFY | IN_CLOSE_WRITE | IN_ATTRIB)) != 0;
  if (departure_ && (!is_of_content || lies_in(path, departure_->path))) end_batch(tell);
  if (event.mask & IN_MOVED_FROM) {
    departure_ = Departure{event.cookie, path, is_directory};
    return;
  }
  TreeEvent::Kind kind = TreeEvent::Kind::kCame;
  if (event.mask & IN_DELETE) kind = TreeEvent::Kind::kRemoved;
  if (event.mask & IN_ATTRIB) kind = TreeEvent::Kind::kAttributes;
  if (event.mask & IN_CLOSE_WRITE) kind = TreeEvent::Kind::kClosed;
  if (event.mask & IN_MODIFY) kind = TreeEvent::Kind::kWritten;
  tell({kind, path, is_directory});
}

void TreeWatch::end_batch(const Tell& tell) {
  if (!departure_) return;
  const Departure gone = *std::move(departure_);
  departure_.reset();
  if (gone.is_directory) end_watches_from(gone.path);
  tell({TreeEvent::Kind::kLeft, gone.path, gone.is_directory});
}

void TreeWatch::end_watches_from(const std::string& path) {
  std::erase_if(directories_, [&](const auto& directory) {
    const bool has_left = path.empty() || lies_in(directory.second.path, path);
    if (has_left) inotify_rm_watch(inotify_, directory.first);
    return has_left;
  });
}

}  // namespace litefs
