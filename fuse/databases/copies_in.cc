#include "fuse/databases/copies_in.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "db/lifecycle/adoption.h"
#include "node/database_catalog.h"

namespace litefs {
namespace {

constexpr std::string_view kMagic("SQLite format 3\0", 16);

// Whether a database's file may have these bytes here. The first may come in pieces, after others, and after zeros by
// which a program makes room.
bool may_be_of_database(uint64_t offset_bytes, ByteView data) {
  if (offset_bytes >= kMagic.size()) return true;
  const size_t at = static_cast<size_t>(offset_bytes);
  const ByteView first = data.first(std::min(data.size(), kMagic.size() - at));
  if (std::all_of(first.begin(), first.end(), [](uint8_t byte) { return byte == 0; })) return true;
  return std::equal(first.begin(), first.end(), kMagic.begin() + at,
                    [](uint8_t byte, char wanted) { return byte == static_cast<uint8_t>(wanted); });
}

}  // namespace

bool CopiesIn::before_open(const MountHooks::Opening& opening, Done* done) {
  const std::string& name = opening.file.database;
  if (!opening.create) {
    MutexLock lock(mutex_);
    if (auto it = copies_.find(name); it != copies_.end()) {
      // A second writer, too: it could not be told whether it comes before the last close or after it.
      it->second.waiting.emplace_back(opening, *done);
      return true;
    }
    if (!opening.write_only) return false;
    if (auto [turn, is_ours] = turns_.try_emplace(name); !is_ours) {
      turn->second.emplace_back(opening, *done);
      return true;
    }
  } else {
    // The file does not exist: a copy that is noted here was never made.
    forget(name);
    if (!opening.write_only) end_turn(name);
    MutexLock lock(mutex_);
    open_[name].made = true;
    if (!opening.write_only) return false;
    turns_.try_emplace(name);  // before those that wait already
  }
  *done = [this, name, answer = *done](const Status& status) {
    if (!status.ok()) end_turn(name);
    answer(status);
  };
  Result<bool> begun = begin(opening);
  if (begun.ok() && !begun.value()) return false;
  if (!begun.ok()) log_.warning("request refused").kv("file", opening.file.text()).error(begun.error());
  (*done)(begun.ok() ? Status() : begun.error());
  return true;
}

Result<bool> CopiesIn::begin(const MountHooks::Opening& opening) {
  const std::string& name = opening.file.database;
  std::shared_ptr<Database> database = node_.store().find(name);
  if (database && database->exists()) {
    TRY(database->adoption().may_be_emptied());
    return false;
  }
  TRY(node_.catalog().create_database(name));
  MutexLock lock(mutex_);
  auto open = open_.find(name);
  if (open != open_.end() && open->second.files != 0) return false;
  if (!copies_.try_emplace(name).second) return Error(ErrorCode::kBusy, "'" + name + "' is just being made");
  return true;
}

Status CopiesIn::begin_written(const std::string& name) {
  MutexLock lock(mutex_);
  Openings& open = open_[name];
  open.tried = true;
  if (open.files > 1 && open.writers != 1 && open.plain != 1) {
    return Error(ErrorCode::kBusy, "'" + name + "' is open elsewhere: close it before a file is copied to its place");
  }
  copies_.try_emplace(name);
  return {};
}

// Once a byte may be there, a start after a crash must know that they were no database's.
Status CopiesIn::mark(const std::string& name) {
  {
    MutexLock lock(mutex_);
    auto it = copies_.find(name);
    if (it == copies_.end() || it->second.marked) return {};
  }
  TRY(node_.store().find(name)->adoption().begin_copy());
  MutexLock lock(mutex_);
  if (auto it = copies_.find(name); it != copies_.end()) it->second.marked = true;
  return {};
}

Status CopiesIn::before_write(const std::string& name, uint64_t offset_bytes, ByteView data) {
  {
    MutexLock lock(mutex_);
    auto it = copies_.find(name);
    if (it == copies_.end()) return Error(ErrorCode::kBusy, "'" + name + "' was just copied in");
    Copy& copy = it->second;
    copy.is_closed = false;
    copy.refused = copy.refused || !may_be_of_database(offset_bytes, data);
    if (copy.refused) {
      return Error(ErrorCode::kUnsupported, "what is written to '" + name +
                                                "' is no SQLite database, and only databases live here: keep it "
                                                "elsewhere");
    }
  }
  return mark(name);
}

Status CopiesIn::before_resize(const std::string& name, uint64_t size_bytes) {
  return size_bytes == 0 ? Status() : mark(name);
}

// Forgets a copy, and asks again for those that have waited for it.
void CopiesIn::end(const std::string& name) {
  Copy copy;
  {
    MutexLock lock(mutex_);
    auto it = copies_.find(name);
    if (it == copies_.end()) return;
    copy = std::move(it->second);
    copies_.erase(it);
  }
  copy.kept_out.reset();
  for (auto& [opening, done] : copy.waiting) again_(opening, std::move(done));
}

// The first of those that wait has the next turn.
void CopiesIn::end_turn(const std::string& name) {
  Waiting waiting;
  {
    MutexLock lock(mutex_);
    auto it = turns_.find(name);
    if (it == turns_.end()) return;
    waiting = std::move(it->second);
    turns_.erase(it);
  }
  for (auto& [opening, done] : waiting) again_(opening, std::move(done));
}

bool CopiesIn::may_be_copied_over(const std::string& name) {
  MutexLock lock(mutex_);
  auto it = open_.find(name);
  return it != open_.end() && it->second.plain != 0;
}

void CopiesIn::note_former(const std::string& name) {
  MutexLock lock(mutex_);
  open_[name].former = true;
  open_[name].tried = false;
}

void CopiesIn::note_tried(const std::string& name) {
  MutexLock lock(mutex_);
  if (auto it = open_.find(name); it != open_.end()) it->second.tried = true;
}

Status CopiesIn::before_close(const std::string& name) {
  bool may_stay_ordinary = false;
  {
    MutexLock lock(mutex_);
    auto it = copies_.find(name);
    if (it == copies_.end() || !it->second.marked) return {};
    may_stay_ordinary = node_.options().fuse_other_files == OtherFiles::kLocal && !open_[name].former;
  }
  const Status whole = node_.store().find(name)->adoption().check_copy();
  MutexLock lock(mutex_);
  if (auto it = copies_.find(name); it != copies_.end()) it->second.is_closed = whole.ok();
  return may_stay_ordinary ? Status() : whole;
}

Status CopiesIn::check_taken_in(const std::string& name) {
  MutexLock lock(mutex_);
  for (const auto& [each, copy] : copies_) {
    if (copy.is_closed && (name.empty() || each == name))
      return Error(ErrorCode::kBusy, "the file that was copied to '" + each + "' is no database yet");
  }
  return {};
}

void CopiesIn::note_told(const std::string& name) {
  MutexLock lock(mutex_);
  if (auto it = copies_.find(name); it != copies_.end()) it->second.told = true;
}

void CopiesIn::opened(const std::string& database, const MountHooks::HowOpened& how) {
  MutexLock lock(mutex_);
  Openings& open = open_[database];
  ++open.files;
  if (how.write_only) ++open.writers;
  if (how.write && !how.as_sqlite) ++open.plain;
}

// One of which nobody has opened the file yet has no writer any more. Should one come all the same, its copy begins
// with its first write.
void CopiesIn::not_opened(const std::string& name) {
  end_turn(name);
  {
    MutexLock lock(mutex_);
    const auto open = open_.find(name);
    if (open != open_.end() && open->second.files != 0) return;
    if (open != open_.end()) open_.erase(open);
    const auto copy = copies_.find(name);
    if (copy == copies_.end() || copy->second.marked) return;
  }
  end(name);
}

size_t CopiesIn::count_open(const std::string& database) {
  MutexLock lock(mutex_);
  auto it = open_.find(database);
  return it == open_.end() ? 0 : it->second.files;
}

bool CopiesIn::has_open() {
  MutexLock lock(mutex_);
  return std::any_of(open_.begin(), open_.end(), [](const auto& one) { return one.second.files != 0; });
}

void CopiesIn::keep(const std::string& database, std::shared_ptr<void> kept_out) {
  MutexLock lock(mutex_);
  if (auto it = copies_.find(database); it != copies_.end()) it->second.kept_out = std::move(kept_out);
}

uint32_t CopiesIn::writer(const std::string& database) {
  MutexLock lock(mutex_);
  auto it = open_.find(database);
  return it == open_.end() ? 0 : it->second.writer;
}

void CopiesIn::note_writer(const std::string& database, uint32_t thread) {
  MutexLock lock(mutex_);
  if (auto it = open_.find(database); it != open_.end()) it->second.writer = thread;
}

bool CopiesIn::has(const std::string& database) {
  MutexLock lock(mutex_);
  return copies_.contains(database);
}

bool CopiesIn::is_pending(const std::string& database) {
  MutexLock lock(mutex_);
  const auto open = open_.find(database);
  return copies_.contains(database) || (open != open_.end() && open->second.former);
}

bool CopiesIn::one_closed(const std::string& name, const MountHooks::HowOpened& was, std::shared_ptr<void>* kept_out) {
  End how;
  bool copied = false, ends_turn = false;
  {
    MutexLock lock(mutex_);
    auto it = open_.find(name);
    if (it == open_.end() || it->second.files == 0) return false;
    Openings& open = it->second;
    --open.files;
    ends_turn = was.write_only && open.writers != 0 && --open.writers == 0;
    const bool is_last_plain = was.write && !was.as_sqlite && open.plain != 0 && --open.plain == 0;
    if (!ends_turn && (!is_last_plain || open.writers != 0)) return false;
    auto copy = copies_.find(name);
    copied = copy != copies_.end();
    if (copied) *kept_out = copy->second.kept_out;
    how.others = open.files != 0;  // than the node itself
    how.made = open.made && !how.others;
    how.former = std::exchange(open.former, false);
    how.tried = open.tried;
  }
  finish(name, how);
  if (ends_turn) end_turn(name);
  return copied;
}

void CopiesIn::closed(const std::string& name) {
  End how;
  {
    MutexLock lock(mutex_);
    const Openings& open = open_[name];
    how = {.made = open.made, .former = open.former, .tried = open.tried};
    open_.erase(name);
  }
  finish(name, how);
  end_turn(name);
}

// Its writer has closed it.
void CopiesIn::finish(const std::string& name, const End& how) {
  Copy copy;
  bool copied;
  {
    MutexLock lock(mutex_);
    auto it = copies_.find(name);
    copied = it != copies_.end();
    if (!copied && !how.former) return;
    if (copied) copy = {it->second.marked, it->second.refused, it->second.told, {}, it->second.kept_out};
  }
  const std::shared_ptr<Database> database = node_.store().find(name);
  Adoption& adoption = database->adoption();
  Status ended;
  if (copy.marked) {
    CopyEnd end{.others_have_it_open = how.others, .is_writer_told = copy.told};
    if (!how.others && !how.former) end.take_unfinished = [&] { return make_ordinary_(name); };
    ended = adoption.finish_copy(end);
  }
  if (ended.ok() && copy.refused && how.made) ended = adoption.remove_if_empty();
  if (ended.ok() && how.former) {
    FormerContent former = FormerContent::kDropped;
    const bool is_replaced = copy.marked && database->exists();  // by the copy, not by an application
    if (how.tried && !is_replaced) {
      former = copy.kept_out ? FormerContent::kBackUnderLock : FormerContent::kAside;
      if (!how.others) former = FormerContent::kBack;
    }
    ended = adoption.end_former(former);
  }
  if (!ended.ok()) {
    log_.error("a file that was put in can neither be taken nor kept aside; the next start tries again")
        .kv("file", name)
        .error(ended.error());
  }
  if (copied) end(name);
}

void CopiesIn::unlinked(const std::string& name) {
  forget(name);
  end_turn(name);
}

void CopiesIn::forget(const std::string& name) {
  bool copied, marked, former;
  {
    MutexLock lock(mutex_);
    auto open = open_.find(name);
    former = open != open_.end() && open->second.former;
    if (open != open_.end()) open_.erase(open);
    auto it = copies_.find(name);
    copied = it != copies_.end();
    marked = copied && it->second.marked;
  }
  Status cancelled = marked ? node_.store().find(name)->adoption().cancel_copy() : Status();
  if (cancelled.ok() && former) {
    cancelled = node_.store().find(name)->adoption().end_former(FormerContent::kDropped);
  }
  if (!cancelled.ok()) log_.warning("cannot forget a copy that was deleted").kv("file", name).error(cancelled.error());
  if (copied) end(name);
}

}  // namespace litefs
