// Moves a feed's shadow from state to state, and writes each difference into its row log.
//
// New pages stay in an overlay until save():
//
//   1. The row log is synced. After a crash, what is behind the stored state is cut off and derived again.
//   2. The new state is stored. After a crash, the change log has the pages that step 3 has not written.
//   3. The pages are written into the shadow's file, and synced.
//
// A transaction that fails leaves all as it was, unless is_broken() says otherwise.
// Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "changes/row_log.h"
#include "changes/shadow_file.h"

namespace litefs::changes {

class Transcriber {
 public:
  // The shadow and the log are at `state`.
  Transcriber(FeedDirectory& directory, const ChangesOptions& options, const FeedState& state,
              std::shared_ptr<ShadowFile> shadow, std::shared_ptr<RowLog> log);
  Transcriber(const Transcriber&) = delete;
  Transcriber& operator=(const Transcriber&) = delete;

  // Nothing: the record is damaged, or does not fit the shadow.
  Result<std::optional<FeedTransaction>> take_record(RecordSource& source, PageCodec& codec);
  // Goes to another copy in one transaction. Nothing: it has the same state.
  Result<std::optional<FeedTransaction>> take_copy(std::shared_ptr<ShadowFile> copy);
  // Not while the shadow is pinned.
  Status save();

  const Position& position() const { return state_.position; }
  // Of that position. Unless it has_decoded(), that takes the reading of the schema's pages.
  Result<std::shared_ptr<const rows::Schema>> schema();
  bool has_decoded() const { return decoder_.has_value(); }
  bool is_saved() const;
  bool has_much_unsaved() const { return unsaved_.has_spilled(); }
  // It is of no more use. A new one can begin at the stored state.
  bool is_broken() const { return is_broken_; }
  ShadowFile& shadow() { return *shadow_; }
  RowLog& log() { return *log_; }

 private:
  rows::PageOverlay::Scratch scratch() const;
  Status write(const rows::PageChange& change, FeedTransaction& transaction);
  Status decode(rows::PageChange change, FeedTransaction& transaction);

  FeedDirectory& directory_;
  const TableChoice tables_;
  FeedState state_;  // save() fills in what the shadow and the log know
  FeedState saved_;
  std::shared_ptr<ShadowFile> shadow_;
  const std::shared_ptr<RowLog> log_;
  rows::PageOverlay unsaved_{scratch()};  // over the shadow's file
  rows::PageOverlay next_{scratch()};     // one transaction, over unsaved_
  std::optional<rows::Decoder> decoder_;  // made when it is needed, by a walk over the tables
  bool is_broken_ = false;
};

}  // namespace litefs::changes
