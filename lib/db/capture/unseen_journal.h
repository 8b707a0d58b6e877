// Reads from a journal what its writes would have told, if the front end sees only the writes to the database. The
// mount passes a journal through whose end it expects to see as an unlinking.
//
// What is not seen then is an end by zeros in the header (PERSIST, or EXCLUSIVE, set after the journal had been made).
// It is found by the header itself: SQLite syncs the journal after it, or at the latest writes a new header before the
// next transaction touches the database, whose first write is seen. At both moments the file is at rest: it is the
// transaction's outcome. Such an end cannot be refused any more; it is recorded as a WAL's commits are.
//
// Which transaction has begun to write is kept in control, by its journal's header. A death after an end that nobody
// saw is recognised by a journal of another header: then the start compares the whole file (HotJournal::recover).
//
// It records nothing: JournalCapture does. Thread rule: under the capture mutex, except is_unseen() and stamp_of().
#pragma once

#include <atomic>
#include <memory>

#include "db/capture/super_journal.h"

namespace litefs {

class UnseenJournal {
 public:
  UnseenJournal(CommittedState& state, SuperJournal& super) : state_(state), super_(super) {}

  // Whether the writes to the present journal are not seen.
  bool is_unseen() const { return is_unseen_; }
  // Lets go of the last journal, and notes whether the writes to the next are unseen.
  void reset(bool is_unseen) REQUIRES(capture_mutex);
  // Closes the file until read_stamp() needs it again.
  void release() REQUIRES(capture_mutex) { file_.reset(); }

  // What tells one transaction's journal from another's; 0: it is not hot, so that the database is at rest.
  static Result<uint64_t> stamp_of(File& journal);
  // The stamp of the present journal; 0 if there is none.
  Result<uint64_t> read_stamp() REQUIRES(capture_mutex);
  // Keeps in control which transaction has begun to write; 0: none.
  void note_stamp(uint64_t stamp) REQUIRES(capture_mutex);

  // Tells the SuperJournal which one the journal names, if read_stamp() has opened the journal.
  Status note_super() REQUIRES(capture_mutex);

 private:
  CommittedState& state_;
  SuperJournal& super_;
  std::atomic<bool> is_unseen_{false};
  std::unique_ptr<File> file_ GUARDED_BY(capture_mutex);  // null: not opened yet
};

}  // namespace litefs
