#include "changes/own_events.h"

#include <algorithm>
#include <ranges>

#include "backup/read/chain.h"
#include "changes/event_lines.h"
#include "history/past_walk.h"
#include "node/core/backup_control.h"
#include "rows/page_overlay.h"

namespace litefs::changes {
namespace {

constexpr std::chrono::milliseconds kStoreRetriesMax{10'000};
// So often and so long a run waits for the upload of the feed's last commit.
constexpr int kUploadWaitsMax = 6;
constexpr std::chrono::milliseconds kUploadWait{500};

std::span<const Timeline> timelines_of(const BackupChain& chain, const std::string& name) {
  const auto found = chain.catalog.databases.find(name);
  return found == chain.catalog.databases.end() ? std::span<const Timeline>() : found->second.timelines;
}

}  // namespace

class OwnEvents::Run {
 public:
  OwnEvents& owner;
  const std::shared_ptr<RowSnapshot>& wanted;
  const rows::Pages& pages;
  const RowLog::Head& head;
  const NodeEnvironment& env = owner.node_.environment();
  const ChangesOptions& options = owner.node_.options().changes;
  const RestoreProgress progress = [this](uint64_t, uint64_t) { return check_wanted(); };
  std::shared_ptr<RowLog> log{};
  std::optional<rows::Decoder> decoder{};

  Status write_all_rows() {
    TRY(begin());
    return write({.after = pages}, {.position = head.position, .time_ms = head.time_ms, .is_snapshot = true});
  }

  Status write_since(const Position& since) {
    const std::shared_ptr<BackupReader> backup = TRY(owner.open_backup());
    const std::shared_ptr<const BackupChain> chain = TRY(await_upload(*backup));
    const std::span<const Timeline> timelines = timelines_of(*chain, owner.name_);
    const std::shared_ptr<PastDatabase> state = TRY(backup->open(owner.name_, point_of(since), progress));
    const Position& former = state->info().position;
    TRY(check_retention(timelines, former));
    if (former.txid > head.position.txid && (timelines.empty() || timelines.back().contains(former)))
      return Error(ErrorCode::kDiverged, "the backup is ahead of this node");
    TRY(owner.directory_.check_room(state->info().size_bytes()));
    if (former.txid < head.position.txid) {
      Status walked = write_each(*backup, former);
      if (walked.ok() || walked.error().code() != ErrorCode::kInvalid) return walked;
    }
    return write_gap(*state);
  }

 private:
  static RestorePoint point_of(const Position& position) {
    return {.txid = position.txid, .checksum = position.checksum};
  }

  Status check_wanted() const {
    if (wanted.use_count() == 1) return Error(ErrorCode::kCancelled, "the client has gone");
    return owner.directory_.check_running();
  }

  Status begin() {
    log = TRY(RowLog::scratch(owner.directory_, options));
    decoder.emplace(decoder_settings(TableChoice::of(options), wanted->tables));
    return {};
  }

  Status write(const rows::PageChange& change, FeedTransaction transaction) {
    TRY(log->begin(transaction));
    TRY(decode_lines(*decoder, change, transaction, [this](const std::string& text, bool ends_line) -> Status {
      TRY(check_wanted());
      return log->add(text, ends_line);
    }));
    log->commit(transaction);
    return {};
  }

  // Only a primary can hasten it.
  Result<std::shared_ptr<const BackupChain>> await_upload(BackupReader& backup) const {
    const auto has_head = [this](const Timeline& timeline) { return timeline.contains(head.position); };
    const BackupControl::Wait wait{owner.name_, head.position.txid, kUploadWait.count(),
                                   [this] { return !check_wanted().ok(); }};
    for (int waits = 0;; ++waits) {
      TRY(check_wanted());
      TRY(backup.refresh());
      std::shared_ptr<const BackupChain> chain = backup.chain();
      if (waits == kUploadWaitsMax || std::ranges::any_of(timelines_of(*chain, owner.name_), has_head)) return chain;
      if (!env.backup->sync(wait).ok() && check_wanted().ok()) env.runtime.sleep_for(kUploadWait);
    }
  }

  // A client gets no older rows than a node that has kept its disk would give.
  Status check_retention(std::span<const Timeline> timelines, const Position& since) const {
    // Earlier timelines may have lost commits with the same TXIDs.
    for (const Timeline& timeline : timelines | std::views::reverse) {
      const auto next = timeline.section_after(since.txid);
      if (next != timeline.sections.end() && env.clock.wall_ms() - next->last_ms > options.retention_ms)
        return Error(ErrorCode::kNotFound, "the commits that follow are older than changes.retention");
      if (timeline.contains(since)) break;
    }
    return {};
  }

  // kInvalid: the backup does not lead from there to the head.
  Status write_each(BackupReader& backup, Position former) {
    const rows::PastRange range{.files = env.files,
                                .reader = backup,
                                .scratch_dir = owner.directory_.path("."),
                                .progress = progress,
                                .name = owner.name_,
                                .since = point_of(former),
                                .until = point_of(head.position),
                                .warn = [](const std::string&) {}};
    const auto take = [&](const rows::PastTransaction& past, const rows::PageChange& change) -> Status {
      if (log->size_bytes() > options.log_bytes_max)
        return Error(ErrorCode::kNotFound, "the events that follow are over changes.max-size");
      TRY(owner.directory_.check_room(0));
      const bool is_failover = follows_failover(std::exchange(former, past.position), past.position);
      return write(change, {past.position, past.time_ms, past.is_gap || past.is_merged, false, is_failover});
    };
    TRY(begin());
    // The walk's copy has this name for an instant, in which a node may have been killed. No other walk runs.
    TRY(env.files.remove_if_there(owner.directory_.path("shadow")));
    TRY(rows::walk_past(range, *decoder, {.take = take}));
    return {};
  }

  Status write_gap(PastDatabase& state) {
    const PastDatabase::Info& info = state.info();
    const std::unique_ptr<File> file = TRY(owner.directory_.open_scratch());
    TRY(state.restore(file.get(), progress));
    const auto read = [&](Pgno pgno, MutableByteView page) -> Status {
      TRY(check_wanted());
      return rows::read_copied_page(*file, pgno, page);
    };
    const rows::Pages former{info.page_size, info.size_pages, read};
    TRY(begin());
    TRY(decoder->decode({.after = former}, {}));
    return write({former, pages, {}, true},
                 {head.position, head.time_ms, true, false, follows_failover(info.position, head.position)});
  }
};

Result<std::shared_ptr<RowLog>> OwnEvents::write(const std::shared_ptr<RowSnapshot>& wanted, const rows::Pages& pages,
                                                 const RowLog::Head& head) {
  Run run{*this, wanted, pages, head};
  if (const Status done = wanted->since ? run.write_since(*wanted->since) : run.write_all_rows(); !done.ok()) {
    const bool may_pass = is_transient(done.error()) || done.error().code() == ErrorCode::kCancelled;
    return may_pass ? Error(ErrorCode::kBusy, done.error().message()) : done.error();
  }
  TRY(run.log->flush());
  return run.log;
}

Result<std::shared_ptr<BackupReader>> OwnEvents::open_backup() {
  const NodeEnvironment& env = node_.environment();
  const BackupEnvironment of_backup{env.files, env.clock, env.random, env.runtime, env.log, node_.options().data_dir};
  std::shared_ptr<BackupReader> reader =
      TRY(BackupReader::create(of_backup, node_.options().backup, {.retries_max = kStoreRetriesMax}));
  MutexLock lock(mutex_);
  std::erase_if(readers_, [](const auto& one) { return one.expired(); });
  readers_.push_back(reader);
  return reader;
}

void OwnEvents::cancel() {
  MutexLock lock(mutex_);
  for (const std::weak_ptr<BackupReader>& one : readers_) {
    if (const std::shared_ptr<BackupReader> reader = one.lock()) reader->cancel();
  }
}

}  // namespace litefs::changes
