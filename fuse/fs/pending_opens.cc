#include "fuse/fs/pending_opens.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>

#include <cerrno>

#include "sqlite/file_name.h"

namespace litefs {

namespace {

constexpr std::chrono::milliseconds kSecondTryMax{500};

Error mount_is_stopping() { return Error(ErrorCode::kCancelled, "the mount is stopping"); }

std::string database_of(const OpenRequest& open) { return FileName::parse(open.name).database; }

}  // namespace

MountHooks::Opening opening_of(const OpenRequest& open) {
  MountHooks::Opening opening;
  opening.file = FileName::parse(open.name);
  opening.write = (open.flags & O_ACCMODE) != O_RDONLY;
  opening.write_only = (open.flags & O_ACCMODE) == O_WRONLY;
  opening.create = open.node == 0;
  return opening;
}

Status PendingOpens::start() {
  thread_ = std::make_unique<QuietThread>("litefs-opens", [this] { run(); });
  return thread_->started();
}

void PendingOpens::submit(const OpenRequest& request, const std::function<void(Done)>& ask) {
  auto slot = std::make_shared<Slot>();
  slot->open = request;
  std::optional<Status> decision;
  {
    MutexLock lock(mutex_);
    if (stopping_) {
      decision = mount_is_stopping();
    } else if (const Status first = first_try_of(request); !first.ok()) {
      decision = first;
    } else if (slots_.size() >= kPendingOpensMax) {
      decision = Error(ErrorCode::kBusy, "too many files are being opened");
    } else {
      slots_[request.request] = slot;
    }
  }
  if (!decision) {
    ask([self = shared_from_this(), slot](Status status) { self->decide(slot, std::move(status)); });
    decision = park(slot);
  }
  if (decision) finish_here(request, *decision);
}

// SQLite opens for reading what it could not open for writing. If the database has become ready in between, as by an
// election, that connection could never write. So the second try ends as the first, but on a read-only file.
Status PendingOpens::first_try_of(const OpenRequest& open) {
  const auto found = refused_writers_.extract(fuse_req_ctx(open.request)->pid);
  if (!found || found.mapped().name != open.name || (open.flags & O_ACCMODE) != O_RDONLY) return {};
  return std::chrono::steady_clock::now() < found.mapped().until ? found.mapped().why : Status();
}

void PendingOpens::refuse(const OpenRequest& open, const Status& why) {
  if ((open.flags & O_ACCMODE) == O_RDWR && (open.node == 0 || why.error().code() != ErrorCode::kReadOnly)) {
    const Deadline now = std::chrono::steady_clock::now();
    MutexLock lock(mutex_);
    std::erase_if(refused_writers_, [&](const auto& one) { return one.second.until < now; });
    refused_writers_[fuse_req_ctx(open.request)->pid] = {open.name, why, now + kSecondTryMax};
  }
  parts_.finish(open, why);
}

void PendingOpens::finish_here(const OpenRequest& open, const Status& decision) {
  if (!decision.ok()) return refuse(open, decision);
  // A creation has the directory locked, and so comes alone.
  if (open.node == 0) return parts_.finish(open, decision);
  const Status posted =
      parts_.jobs->run(database_of(open), [self = shared_from_this(), open] { self->parts_.finish(open, Status()); });
  if (posted.ok()) return;
  parts_.finish(open, posted);
  parts_.not_opened(open);
}

// The decision, when there is one by now, or must be; else the request waits here.
std::optional<Status> PendingOpens::park(const std::shared_ptr<Slot>& slot) {
  fuse_req* request = slot->open.request;
  {
    MutexLock lock(mutex_);
    if (!slot->decision && slot->open.node == 0) {
      slot->decision = Error(ErrorCode::kBusy, "whether the file may be made is not decided at once");
    }
    if (slot->decision) {
      slots_.erase(request);
      return slot->decision;
    }
  }
  // Not under the mutex: libfuse calls back here at once when the application has given up already.
  // The request is still ours alone, as it is not parked.
  fuse_req_interrupt_func(
      request, [](fuse_req* r, void* self) { static_cast<PendingOpens*>(self)->interrupt(r); }, this);
  MutexLock lock(mutex_);
  if (!slot->decision && slot->interrupted) {
    slot->decision = Error(ErrorCode::kCancelled, "the application has given up");
  }
  if (!slot->decision && stopping_) slot->decision = mount_is_stopping();
  if (slot->decision) {
    slots_.erase(request);
    return slot->decision;
  }
  slot->parked = true;
  slot->deadline = deadline_in(parts_.time_max);
  changed_.notify_all();
  return std::nullopt;
}

void PendingOpens::decide(const std::shared_ptr<Slot>& slot, Status status) {
  bool in_time = true;
  {
    MutexLock lock(mutex_);
    in_time = !slot->decision;
    if (in_time) {
      slot->admitted = status.ok();
      slot->decision = status;
      if (!slot->parked) return;
      if (!status.ok()) return changed_.notify_all();
    }
  }
  if (in_time) {
    admit(slot);
  } else if (status.ok()) {
    parts_.not_opened(slot->open);
  }
}

// False: it has been answered already.
bool PendingOpens::take(const std::shared_ptr<Slot>& slot) {
  MutexLock lock(mutex_);
  auto it = slots_.find(slot->open.request);
  if (it == slots_.end() || it->second != slot) return false;
  slots_.erase(it);
  return true;
}

void PendingOpens::admit(const std::shared_ptr<Slot>& slot) {
  const Status posted = parts_.jobs->post(database_of(slot->open), [self = shared_from_this(), slot] {
    if (self->take(slot)) self->parts_.finish(slot->open, Status());
  });
  if (posted.ok()) return;
  MutexLock lock(mutex_);
  if (!slots_.contains(slot->open.request)) return;
  slot->decision = posted;
  changed_.notify_all();
}

void PendingOpens::interrupt(fuse_req* request) {
  std::shared_ptr<Slot> admitted;
  {
    MutexLock lock(mutex_);
    auto it = slots_.find(request);
    if (it == slots_.end()) return;
    Slot& slot = *it->second;
    if (!slot.parked) {
      slot.interrupted = true;
      return;
    }
    if (slot.decision && !slot.decision->ok()) return;
    slot.decision = Error(ErrorCode::kCancelled, "the application has given up");
    if (slot.admitted) admitted = it->second;
    slots_.erase(it);
  }
  fuse_reply_err(request, EINTR);
  if (!admitted) return;
  auto tell = [self = shared_from_this(), admitted] { self->parts_.not_opened(admitted->open); };
  static_cast<void>(parts_.jobs->post(database_of(admitted->open), tell).ok());  // else the mount stops
}

std::vector<std::shared_ptr<PendingOpens::Slot>> PendingOpens::take_due() {
  std::vector<std::shared_ptr<Slot>> due;
  Deadline now = std::chrono::steady_clock::now();
  for (auto it = slots_.begin(); it != slots_.end();) {
    Slot& slot = *it->second;
    if (slot.parked && stopping_ && (!slot.decision || slot.decision->ok())) {
      slot.decision = mount_is_stopping();
    } else if (slot.parked && !slot.decision && slot.deadline <= now) {
      slot.decision = Error(ErrorCode::kBusy, "the database is not ready in time");
      slot.late = true;
    }
    if (slot.parked && slot.decision && !slot.decision->ok()) {
      due.push_back(it->second);
      it = slots_.erase(it);
    } else {
      ++it;
    }
  }
  return due;
}

void PendingOpens::run() {
  for (;;) {
    std::vector<std::shared_ptr<Slot>> due;
    {
      MutexLock lock(mutex_);
      while ((due = take_due()).empty()) {
        if (stopping_) return;
        Deadline next = Deadline::max();
        for (const auto& [request, slot] : slots_) {
          if (slot->parked && !slot->decision) next = std::min(next, slot->deadline);
        }
        if (next == Deadline::max()) {
          changed_.wait(mutex_);
        } else {
          changed_.wait_until(mutex_, next);
        }
      }
    }
    for (const std::shared_ptr<Slot>& slot : due) {
      if (slot->late) parts_.log.warning("an open has waited in vain").kv("file", slot->open.name);
      refuse(slot->open, *slot->decision);
      if (slot->admitted) parts_.not_opened(slot->open);
    }
  }
}

bool PendingOpens::stop(Deadline deadline) {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    changed_.notify_all();
  }
  if (!thread_ || thread_->join_until(deadline)) return true;
  thread_->abandon();
  return false;
}

}  // namespace litefs
