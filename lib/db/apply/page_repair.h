// Repairs damaged pages of a primary's database (db/state/known_damage.h) in its file, while applications go on using
// it. The right images come from the change log, or from the caller, and count only where they have the page's
// checksum. A repair is no transaction: the position stays.
//
// It lives for one batch of pages: begin(), search_log(), offer() for what is still wanted(), write().
// Thread rule: one thread at a time, which may do disk I/O and does not serve the applications' locks.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "db/capture/page_reader.h"

namespace litefs {

class PageRepair {
 public:
  PageRepair(CommittedState& state, OpenFiles& files, WalCapture& wal, ForeignWrites& foreign, PageReader& reader)
      : state_(state), files_(files), wal_(wal), foreign_(foreign), reader_(reader) {}

  // Takes up to `pages_max` damaged pages above `after`, and answers the highest. 0: there are none, and the database's
  // status says what is left below.
  Result<Pgno> begin(Pgno after, size_t pages_max);
  // Reads the log until nothing is wanted, or until `stops` says so.
  Status search_log(const std::function<bool()>& stops);
  // The checksums of the pages whose right image is not found yet.
  std::map<Pgno, Checksum> wanted() const;
  // An image whose local bytes are zero. A wrong one is ignored. Touches no file.
  void offer(Pgno pgno, ByteView image);
  // Writes what was found, and makes connections drop the pages that they have cached. A page whose newest frame is not
  // checkpointed yet, or that has changed since begin(), stays damaged. kBusy: an application is in the way, or its
  // transaction is not captured yet; call again.
  Status write();

 private:
  struct Page {
    Checksum right;
    Checksum found;  // in the file, by begin()
    Bytes image;     // the right one, or the last one that the log has led to
    bool is_found = false;
  };
  struct Locks {
    std::unique_ptr<LockClient> client;
    std::shared_ptr<WalPin> pin{};
    std::vector<HeldLock> held{};
    PageReader::Mode mode = PageReader::Mode::kWal;
    bool has_index = false;
    bool is_exclusive = false;
  };
  Status take_from(RecordSource& record);
  Result<Locks> lock();
  Status check_quiet(const Locks& locks) REQUIRES(capture_mutex);
  Result<Damage> write_pages(File& file, const Locks& locks) REQUIRES(capture_mutex);
  bool is_wal(const Locks& locks) REQUIRES(capture_mutex);
  Status expire_caches(File& file, const Locks& locks) REQUIRES(capture_mutex);
  Status renew_index(const Locks& locks) REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
  WalCapture& wal_;
  ForeignWrites& foreign_;
  PageReader& reader_;
  std::map<Pgno, Page> pages_;
  std::unique_ptr<PageCodec> codec_ = std::make_unique<PageCodec>();
};

}  // namespace litefs
