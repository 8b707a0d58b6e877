// The tail: reads from a live WAL what SQLite has committed there, in order, each transaction once.
//
// It holds the real -wal and -shm open by descriptors of its own, reads both with pread only (a mapping could be
// truncated under it), takes no file lock, and never touches the mount. sqlite/tail.h decides what to deliver;
// this class reads it, checks every frame's checksum (see published_frame in wal_tail.cc for the one exception), and
// hands over whole transactions. Between two reads it
// remembers its anchor, which moves only with delivered transactions.
//
// Where no index is in use it follows the chain of frame checksums (tail.h). What SQLite 3.40 commits without right
// checksums (published_frame again) it cannot see there: for_each_unchained_page() tells which pages those may be,
// and its owner compares them when a checkpoint has moved them.
//
// Promise: given that drain() is called before every complete checkpoint takes effect and before -wal or -shm are
// unlinked, every transaction is delivered once, in commit order, with the pages that its last frames hold.
// Thread rule: the owner serialises (the database's capture mutex).
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "db/files/frames_ahead.h"
#include "db/state/database_environment.h"
#include "db/state/paths.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/runtime.h"
#include "sqlite/commit_frame.h"
#include "sqlite/tail.h"

namespace litefs {

class WalTail {
 public:
  // One committed transaction: its pages ascending, each with its last frame. The bytes of small transactions
  // are in memory; of large ones they are read again from the WAL.
  class Transaction {
   public:
    struct Page {
      Pgno pgno;
      uint32_t frame;
    };
    const std::vector<Page>& pages() const { return pages_; }
    Pgno size_after() const { return size_after_; }
    const WalAnchor& end() const { return end_; }
    uint32_t page_size() const { return header_->page_size; }
    Status read(const Page& page, MutableByteView out) const;

   private:
    friend class WalTail;
    std::vector<Page> pages_;
    Pgno size_after_ = 0;
    WalAnchor end_;
    const WalHeader* header_ = nullptr;
    File* wal_ = nullptr;
    ByteView buffer_;            // frames in memory
    uint32_t buffer_first_ = 0;  // number of the first of them
  };

  // Takes a transaction; its error stops the drain, and the transaction is delivered again next time.
  using Deliver = std::function<Status(const Transaction&)>;

  enum class Outcome {
    kIdle,       // nothing was new
    kDelivered,  // all that was published has been delivered
    kWait,       // the files were between two states for too long: try again
  };

  struct DrainOptions {
    bool patient = false;  // re-reads torn headers for up to a few milliseconds before it answers kWait
    ChainEnd chain_end = ChainEnd::kUnknown;
    bool syncing = false;  // a sync of the WAL is going on
    WalAnchor withheld{};  // a commit at the chain's end that does not count, whatever `chain_end` says
  };

  WalTail(const DatabaseEnvironment& environment, const DatabasePaths& paths);

  // (Re)opens -wal and -shm when the names lead to other files than those it holds, or to none. What the old
  // ones still had must have been drained.
  Status refresh();
  // Forgets both files and the map: they have been unlinked.
  void forget();

  void set_index_in_use(bool in_use) { index_in_use_ = in_use; }
  // -shm has been unlinked and not been made anew: SQLite's last close does that before it unlinks -wal.
  bool index_unlinked();
  // Somebody opens the WAL anew, and recovers it where no index is in use.
  void new_user() { trust_.new_user(); }
  bool follows_chain() const { return !index_in_use_ || !shm_; }
  // For a recovery: what the index said before it was taken away. Its frames were published, whatever their
  // checksums say; the chain is followed behind them.
  void set_last_index(const std::optional<WalIndexHeader>& index) { last_index_ = index; }
  const WalAnchor& anchor() const { return anchor_; }
  void set_anchor(const WalAnchor& anchor);

  // Delivers what has been published since the anchor. kDiverged when the published history does not continue the
  // delivered one.
  Result<Outcome> drain(const Deliver& deliver, const DrainOptions& options);
  // Whether an index is in use, and has nothing behind the anchor.
  bool is_at_end();
  // Whether the last drain left a commit at the chain's end that will count in a moment, or did not look for one.
  bool holds_commit() const { return holds_commit_; }

  // The end of the transaction whose commit frame lies at this offset. Until the next call, the three functions here
  // take `withheld` for a part of the WAL.
  Result<WalAnchor> commit_at(uint64_t offset_bytes, const WithheldHeader& withheld);
  // Whether the frames behind `commit`, through `end`, only repeat its commit frame.
  Result<bool> is_padding(const WalAnchor& commit, const WalAnchor& end);
  // Delivers the frames behind the anchor, through `end`, though they are not published. The anchor stays.
  Status peek(const WalAnchor& end, const Deliver& deliver);

  // Without an index: pages of frames that the WAL's user has written behind the chain's last commit. Most are what a
  // rollback left.
  Status for_each_unchained_page(const std::function<void(Pgno)>& visit);
  // The database file has a newer image of this page than every delivered frame.
  void moved_to_file(Pgno pgno);

  // The newest *delivered* image of a page (while a transaction is being delivered: the one before it), when it is in
  // the WAL; false when it is not there.
  Result<bool> read_delivered(Pgno pgno, MutableByteView out);
  // The frame that has that image; 0: none.
  Result<uint32_t> delivered_frame(Pgno pgno);
  // The generation that the WAL is in now; nothing where it has no valid header.
  Result<std::optional<WalSalts>> generation();
  // What was delivered is in the database file: no frame is looked at for it any more.
  void forget_frames() {
    map_.clear();
    map_valid_ = true;
  }
  // Every page that a delivered frame of this generation holds.
  Status for_each_delivered_page(const std::function<Status(Pgno)>& visit);
  // Whether `pgno` has a published frame behind the anchor, so that the database file may be ahead of what was
  // delivered (a checkpoint moved it).
  Result<bool> published_beyond(Pgno pgno);
  // Whether this page image (by its hash, masked), which is not the one that was delivered last, is a committed frame's
  // of this generation.
  Result<bool> holds_image(Pgno pgno, Checksum hash);

  // What the index in use says of checkpoints. Nothing: it is just being written, or none is in use.
  struct Checkpointed {
    WalSalts salts;
    uint32_t backfilled = 0;
    uint32_t attempted = 0;
    bool operator==(const Checkpointed&) const = default;
    // One may be under way, or its process has died in it; also so after a recovery, until the first is complete.
    bool is_open() const { return attempted > backfilled; }
  };
  struct Index {
    WalIndexHeader header;
    Checkpointed checkpointed;
  };
  Result<std::optional<Index>> index();

  // Published frames of the last drain whose checksum was wrong: SQLite's own recovery would lose them.
  uint32_t unchecked_frames() const { return unchecked_frames_; }
  File* wal() { return wal_.get(); }
  File* shm() { return shm_.get(); }
  bool has_wal() const { return wal_ != nullptr; }
  // Whether this is the WAL, or the index, that was followed.
  bool has_followed(const FileInfo& file);

 private:
  class Frames;
  Result<TailInput> look();
  Result<Outcome> deliver_published(const TailDecision& decision, const Deliver& deliver);
  Result<Outcome> deliver_chain(const WalAnchor& from, const Deliver& deliver, const DrainOptions& options);
  Result<bool> repeats_frame_before(uint32_t frame, ByteView bytes);
  Status look_at_anchor(TailInput& input);
  Result<uint32_t> frames_in_file(const WalHeader& header);
  static Transaction transaction_of(Frames& frames, std::vector<Transaction::Page> pages, Pgno size_after,
                                    const WalAnchor& end);
  Status deliver_one(Frames& frames, std::vector<Transaction::Page>& pages, Pgno size_after, const WalAnchor& end,
                     const Deliver& deliver);
  Status read_frame_header(uint64_t offset_bytes, MutableByteView out);
  Status build_map();
  Result<std::optional<WalHeader>> read_wal_header();
  Result<std::optional<WalIndexHeader>> read_index_header();
  Status reopen(const std::string& path, std::unique_ptr<File>& held);

  FileSystem& files_;
  DatabaseObserver& observer_;
  Clock& clock_;
  Runtime& runtime_;
  DatabasePaths paths_;
  std::unique_ptr<File> wal_;
  std::unique_ptr<File> shm_;
  bool index_in_use_ = false;
  std::optional<WalIndexHeader> last_index_;
  WalAnchor anchor_;
  WalHeader header_;        // of the anchor's generation
  WalMap map_;              // delivered pages of the anchor's generation
  bool map_valid_ = false;  // false: build it from the WAL when first needed
  FramesAhead ahead_;       // of this drain, or since it
  WithheldHeader withheld_;
  ChainTrust trust_;
  bool holds_commit_ = false;
  int64_t chain_not_before_ns_ = 0;          // impatient drains leave a long unfinished chain alone until then
  const Transaction* delivering_ = nullptr;  // during the call of a Deliver
  uint32_t unchecked_frames_ = 0;            // published ones in the last drain whose checksum was wrong
};

}  // namespace litefs
