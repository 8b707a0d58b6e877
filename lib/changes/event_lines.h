// The lines of a feed (docs/develop/changes.md): which tables it has, how a change becomes lines, and which of those a
// client gets. Thread rule: each object belongs to one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "changes/feed_state.h"
#include "node/core/feed_control.h"
#include "rows/decoder.h"

namespace litefs::changes {

// Names or patterns of tables. Case does not matter, as in SQL.
class TablePatterns {
 public:
  explicit TablePatterns(const std::vector<std::string>& patterns);

  bool is_empty() const { return patterns_.empty(); }
  bool match(const std::string& table) const;
  // For a name as a JSON string.
  bool match_json(std::string_view table) const;

 private:
  std::vector<std::string> patterns_;  // as JSON strings, so that no line has to be parsed
};

// For the feed's tables, or for those of them that match `wanted`.
rows::Decoder::Settings decoder_settings(const TableChoice& choice, const std::vector<std::string>& wanted = {});

// Whether a decoder has failed at the pages themselves, and so would fail again.
inline bool is_undecodable(const Error& error) {
  return error.code() == ErrorCode::kCorrupt || error.code() == ErrorCode::kUnsupported;
}

// Whether the history may have gone back between two transactions of a feed. A primary cannot know what its predecessor
// has sent of commits that were lost, so each new epoch counts.
inline bool follows_failover(const Position& former, const Position& next) {
  return former.txid != TxId() && (former.epoch != next.epoch || next.txid <= former.txid);
}

// `op` is "begin" or "commit". Lines have no line end here.
std::string boundary_line(const char* op, const FeedTransaction& transaction);
std::string boundary_start(const char* op, const Position& position);
// A long line comes in parts.
using TakeLine = std::function<Status(const std::string& text, bool ends_line)>;
// Gives the lines between those two, and counts the rows in `transaction`. A change of an unreadable table gives an
// error line, which ends the streams that want this table.
Status decode_lines(rows::Decoder& decoder, const rows::PageChange& change, FeedTransaction& transaction,
                    const TakeLine& take_text);

// Turns the row log's text into what one client has asked for.
class LineFilter {
 public:
  LineFilter(const FeedRequest& request, const ChangesOptions& options)
      : tables_(request.tables),
        excluded_(options.excluded_tables),
        wants_begin_(request.wants_begin),
        is_event_stream_(request.is_event_stream) {}

  // A long line may come in parts, of which the first has the table's name.
  std::string pass(std::string_view text);
  // Whether an error line has passed. Nothing follows that.
  bool has_ended() const { return is_error_line_ && !is_within_line_; }

 private:
  bool is_wanted(std::string_view line) const;

  const TablePatterns tables_;
  const TablePatterns excluded_;  // the log has their rows from before they were excluded
  const bool wants_begin_;
  const bool is_event_stream_;
  bool is_within_line_ = false;
  bool passes_line_ = false;
  bool is_error_line_ = false;
};

}  // namespace litefs::changes
