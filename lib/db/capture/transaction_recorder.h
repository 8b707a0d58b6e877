// Turns pages that may have changed into one record of the change log, and moves the position behind it.
//
// transaction_recorder.cc has the steps, and what a crash after each leaves.
//
// A record of a group (one transaction over several databases) is whole in the log but for its end, which is written by
// end_group_record() when all members have theirs.
//
// Thread rule: under the capture mutex.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "changelog/page_codec.h"
#include "changelog/record.h"
#include "db/files/open_files.h"

namespace litefs {

// Why a transaction's pages may not be what SQLite wrote. It decides how replicas keep the previous state.
enum class Doubt : uint8_t {
  kNone,
  kUnseenWrites,  // a comparison has found them, and applications may have committed meanwhile
  kDamage,        // no commit explains them
};

// The pages of a transaction that may have changed.
struct ChangedPages {
  std::vector<Pgno> pgnos;  // ascending
  Pgno size_after = 0;
  uint32_t page_size = 0;
  bool replaces = false;  // a new database, or one of another page size: every page is in it
  bool is_forced = false;  // a record is made even if nothing differs
  Doubt doubt = Doubt::kNone;
};

// Where they come from.
class PageSource {
 public:
  virtual ~PageSource() = default;
  virtual Status read(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex) = 0;
  // The image that a page had before, whose hash is `expected`; empty where it cannot be had any more.
  virtual Result<ByteView> previous(Pgno, Checksum) REQUIRES(capture_mutex) { return ByteView(); }
  // Whether previous() has found a page that was neither as it was captured, nor as any commit left it.
  bool has_met_damage = false;
};

class TransactionRecorder {
 public:
  TransactionRecorder(CommittedState& state, OpenFiles& files)
      : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  void begin() REQUIRES(capture_mutex);
  // Makes a record of those pages that differ from the captured state, into the batch (or, when it is large, into the
  // log at once). `anchor`: where in the WAL the transaction ends.
  Status record(const ChangedPages& pages, PageSource& source, const WalAnchor& anchor) REQUIRES(capture_mutex);
  Status flush() REQUIRES(capture_mutex);
  // Returns `captured`. If that is an error, moves the WAL's tail back to where the log ends, so that the next drain
  // captures the same transactions again. Until then a commit in WAL mode, which the node cannot refuse, is on this
  // node alone, and the status says so.
  Status forget_failed(Status captured) REQUIRES(capture_mutex);
  void succeeded() REQUIRES(capture_mutex);

  // With what is in the batch.
  Pgno size_pages() const REQUIRES(capture_mutex) { return batch_.size_pages; }
  // Whether the captured state and these pages are not the same.
  Result<bool> differs(const ChangedPages& pages, PageSource& source) REQUIRES(capture_mutex);

  // Records and flushes a deletion, if the size is 0; else a transaction that changes nothing.
  Status record_no_pages(Pgno size_after, WalAnchor anchor) REQUIRES(capture_mutex);
  // The deletion of a stopped database, behind any position.
  Status record_drop_after(const Position& position) REQUIRES(capture_mutex);

  // What is recorded from here on is of this group.
  void join_group(uint64_t id, const std::vector<DatabaseId>& members) REQUIRES(capture_mutex);
  Status end_group_record() REQUIRES(capture_mutex);
  void leave_group() REQUIRES(capture_mutex);
  // Page sums, control and those who wait follow the log.
  Status publish_batch() REQUIRES(capture_mutex);

  // The record that is made between these two is *prepared* (prepared_commit.h): it is logged and sent, and the
  // position stays. `check` is asked, if not null, when all of its pages have been read; its error refuses the record.
  void begin_preparing(std::function<Status()> check) REQUIRES(capture_mutex);
  void end_preparing() REQUIRES(capture_mutex);
  // At a takeover: the log's last record is the prepared one.
  Status resume_prepared() REQUIRES(capture_mutex);
  bool has_prepared() const { return has_prepared_; }
  // kBusy: there is one, and so no other record can be made.
  Status check_none_prepared() const;
  const WalAnchor& prepared_anchor() const REQUIRES(capture_mutex) { return prepared_.anchor; }
  std::vector<Pgno> prepared_pages() const REQUIRES(capture_mutex);
  // Moves the position behind it.
  Status commit_prepared() REQUIRES(capture_mutex);
  // Leaves it in the log, to the Applier.
  void forget_prepared() REQUIRES(capture_mutex) { has_prepared_ = false; }

  // Whether the last commit has been captured.
  bool is_idle() REQUIRES(capture_mutex) { return !failed_ && !has_prepared_; }
  // Gives back the memory that is kept from one transaction to the next.
  void release() REQUIRES(capture_mutex) {
    codec_.release();
    batch_ = Batch();
    prepared_ = Batch();
    page_ = Bytes();
  }

 private:
  struct Batch {
    Position position;  // after the last item
    Pgno size_pages = 0;
    uint32_t page_size = 0;
    WalAnchor anchor;
    CommitBatch commits;
    std::vector<TransactionInfo> steps;
    int64_t began_ns = 0;                     // the capture of the first of them
    std::unordered_map<Pgno, Checksum> sums;  // over the page sums, until the log has the records
    void clear();
  };
  // The group of the record that is being made.
  struct Group {
    uint64_t id = 0;  // 0: none
    std::vector<DatabaseId> members{};
    std::optional<LogEntryInfo> end{};  // the record is whole but for this
  };
  // Of the next record.
  RecordHeader header_of(const ChangedPages& pages) REQUIRES(capture_mutex);
  uint32_t hints_of(const ChangedPages& pages) REQUIRES(capture_mutex);
  Status commit_record(RecordEncoder& encoder, const RecordHeader& header, Checksum after,
                       const std::vector<std::pair<Pgno, Checksum>>& changed, const WalAnchor& anchor, bool large)
      REQUIRES(capture_mutex);
  void save_shared_pages(const ChangedPages& pages, PageSource& source,
                         const std::vector<std::pair<Pgno, Checksum>>& changed) REQUIRES(capture_mutex);
  void measure_capture(int64_t began_ns) REQUIRES(capture_mutex);
  void measure_commits() REQUIRES(capture_mutex);
  Checksum pending_sum(Pgno pgno) REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  PageCodec codec_ GUARDED_BY(capture_mutex);
  Batch batch_ GUARDED_BY(capture_mutex);
  bool is_preparing_ GUARDED_BY(capture_mutex) = false;
  std::function<Status()> check_prepared_ GUARDED_BY(capture_mutex);
  Batch prepared_ GUARDED_BY(capture_mutex);
  std::atomic<bool> has_prepared_{false};
  Group group_ GUARDED_BY(capture_mutex);
  Bytes page_ GUARDED_BY(capture_mutex);
  // Before these times no record gets kHintRewrite alone, or kHintDamage.
  int64_t next_rewrite_ns_ GUARDED_BY(capture_mutex) = 0;
  int64_t next_damage_ns_ GUARDED_BY(capture_mutex) = 0;
  bool failed_ GUARDED_BY(capture_mutex) = false;  // and status says so
};

}  // namespace litefs
