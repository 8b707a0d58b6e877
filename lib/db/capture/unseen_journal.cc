// JournalCapture, where the front end sees the writes to the database but not those to its journal, as the mount
// passes a journal through whose end it expects to see as an unlinking.
//
// What is not seen then is an end by zeros in the header (PERSIST, or EXCLUSIVE, set after the journal had been made).
// It is found by the header itself: SQLite syncs the journal after it, or at the latest writes a new header before the
// next transaction touches the database, whose first write is seen. At both moments the file is at rest: it is the
// transaction's outcome. Such an end cannot be refused any more; it is recorded as a WAL's commits are.
//
// Which transaction has begun to write is kept in control, by its journal's header. A death after an end that nobody
// saw is recognised by a journal of another header: then the start compares the whole file (HotJournal::recover).
#include "changelog/page_codec.h"
#include "db/capture/journal_capture.h"

namespace litefs {
namespace {
// The header without what is filled in as the journal grows: magic and number of records.
constexpr size_t kStampOffset = 12;
}  // namespace

Result<uint64_t> JournalCapture::stamp_of(File& journal) {
  uint8_t bytes[kJournalHeaderBytes];
  const ByteView header(bytes, TRY(journal.read_at(0, bytes)));
  if (header.size() < kJournalHeaderBytes || !journal_is_hot(header)) return uint64_t{0};
  return page_hash(0, header.subspan(kStampOffset)).value | 1;
}

void JournalCapture::note_stamp(uint64_t stamp) {
  if (state_.control().journal_stamp == stamp) return;
  ControlState state = state_.control();
  state.journal_stamp = stamp;
  state_.store(state);
}

Status JournalCapture::opened(bool unseen) {
  Status ended = capture_missed_end();
  CaptureLock lock(state_.mutex);
  if (!ended.ok()) return ended;  // it is tried again: the journal still tells
  unseen_journal_.reset();
  journal_unseen_ = unseen;
  return {};
}

void JournalCapture::truncated() {
  CaptureLock lock(state_.mutex);
  journal_active_ = false;
  unlinks_journal_ = false;
}

void JournalCapture::unlinked() {
  CaptureLock lock(state_.mutex);
  journal_active_ = false;
  journal_unseen_ = false;
  unseen_journal_.reset();
  unlinks_journal_ = true;
}

Status JournalCapture::before_sync() {
  if (!journal_unseen_) return {};
  TRY(capture_missed_end());
  CaptureLock lock(state_.mutex);
  return note_unseen_super();
}

Status JournalCapture::note_unseen_super() {
  if (!unseen_journal_) return {};
  return super_.note(TRY(journal_super_name(*unseen_journal_)));
}

Status JournalCapture::capture_missed_end() {
  if (!journal_unseen_) return {};
  CaptureLock lock(state_.mutex);
  if (state_.is_replica) return {};
  TRY(state_.usable());
  return files_.in_wal_mode() ? Status() : follow();
}

// Where the last transaction seen to write is not in flight any more, the file is as it left it.
Status JournalCapture::follow() {
  if (!unseen_journal_) unseen_journal_ = TRY(env_.files.open_if_there(paths_.journal(), OpenMode::kReadOnly));
  const uint64_t stamp = unseen_journal_ ? TRY(stamp_of(*unseen_journal_)) : 0;
  const uint64_t known = state_.control().journal_stamp;
  if (known != 0 && known != stamp) {
    unlinks_journal_ = false;
    recorder_.begin();
    TRY(recorder_.forget_failed(capture()));
    TRY(end_transaction());
  }
  journal_active_ = stamp != 0;
  note_stamp(stamp);
  return {};
}

}  // namespace litefs
