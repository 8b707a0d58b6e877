#include "db/capture/unseen_journal.h"

#include "changelog/page_codec.h"

namespace litefs {
namespace {
// The header without what is filled in as the journal grows: magic and number of records.
constexpr size_t kStampOffset = 12;
}  // namespace

Result<uint64_t> UnseenJournal::stamp_of(File& journal) {
  uint8_t bytes[kJournalHeaderBytes];
  const ByteView header(bytes, TRY(journal.read_at(0, bytes)));
  if (header.size() < kJournalHeaderBytes || !journal_is_hot(header)) return uint64_t{0};
  return page_hash(0, header.subspan(kStampOffset)).value | 1;
}

void UnseenJournal::note_stamp(uint64_t stamp) {
  if (state_.control().journal_stamp == stamp) return;
  ControlState state = state_.control();
  state.journal_stamp = stamp;
  state_.store(state);
}

void UnseenJournal::reset(bool is_unseen) {
  file_.reset();
  is_unseen_ = is_unseen;
}

Result<uint64_t> UnseenJournal::read_stamp() {
  if (!file_) file_ = TRY(state_.env.files.open_if_there(state_.paths.journal(), OpenMode::kReadOnly));
  if (!file_) return uint64_t{0};
  return stamp_of(*file_);
}

Status UnseenJournal::note_super() {
  if (!file_) return {};
  return super_.note(TRY(journal_super_name(*file_)));
}

}  // namespace litefs
