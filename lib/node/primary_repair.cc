#include "node/primary_repair.h"

#include "db/page_copier.h"
#include "node/node.h"

namespace litefs {
namespace {

// While applications hold the locks that a repair needs.
constexpr int64_t kRepairWritePauseMs = 20;
constexpr int kRepairWriteTriesMax = 500;

PageImages pages_with_hashes(const std::shared_ptr<Database>& database, const std::map<Pgno, Checksum>& wanted) {
  constexpr size_t kPieceHeadBytes = 8;  // page size and page number (db/page_copier.h)
  PageImages images;
  PageCopier copier(database);
  for (const auto& [pgno, hash] : wanted) {
    size_t next = 0;
    const Result<Bytes> piece = copier.read_of({pgno}, &next, 1);
    if (!piece.ok() || piece.value().empty()) continue;
    const ByteView image = ByteView(piece.value()).subspan(kPieceHeadBytes);
    if (page_hash(pgno, image) == hash) images[pgno].assign(image.begin(), image.end());
  }
  return images;
}

}  // namespace

PageServer::Find PrimaryRepair::page_finder(Node& node, const NodeThreads& threads) {
  return [&node, &loop = threads.loop](const PagesWanted& wanted, const std::function<void(const PageImages&)>& done) {
    const bool serves = wanted.cluster_id == node.node_file().cluster() && node.is_ready();
    const std::shared_ptr<Database> database = serves ? node.store().find(wanted.database) : nullptr;
    if (!database) return loop.post([done] { done({}); });
    node.catalog().wake_database(database, [&loop, database, wanted, done](const Status& woken) {
      loop.post(
          [done, images = woken.ok() ? pages_with_hashes(database, wanted.pages) : PageImages()] { done(images); });
    });
  };
}

PrimaryRepair::PrimaryRepair(Node& node, const NodeThreads& threads, std::shared_ptr<Database> database)
    : node_(node),
      threads_(threads),
      database_(std::move(database)),
      write_again_(threads.loop.timer([this] { write(); })) {
  begin_batch(0);
}

void PrimaryRepair::run(std::function<Status(Batch&)> job, std::function<void(const Status&)> then) {
  threads_.workers.post([&loop = threads_.loop, batch = batch_, alive = std::weak_ptr<char>(alive_),
                         job = std::move(job), then = std::move(then)] {
    Status result = batch->database->lifecycle().wake();
    if (result.ok()) result = job(*batch);
    loop.post([alive, then, result] {
      if (!alive.expired()) then(result);
    });
  });
}

void PrimaryRepair::begin_batch(Pgno after) {
  batch_ = std::make_shared<Batch>(Batch{.database = database_, .repair = database_->page_repair()});
  const auto search = [after, &node = node_](Batch& batch) -> Status {
    batch.last = TRY(batch.repair.begin(after, PagesWanted::kPagesMax));
    if (batch.last == 0) return {};
    const Status searched = batch.repair.search_log([&node] { return node.is_stopping(); });
    if (searched.ok()) return {};
    node.environment()
        .log.warning("the change log cannot be read for a repair")
        .kv("database", batch.database->name())
        .error(searched.error());
    return {};
  };
  run(search, [this](const Status& begun) {
    if (!begun.ok() || batch_->last == 0) return end(begun);
    unasked_ = node_.node_file().replicas();
    write_tries_ = 0;
    ask_next();
  });
}

void PrimaryRepair::ask_next() {
  const PagesWanted wanted{node_.node_file().cluster(), database_->name(), batch_->repair.wanted()};
  if (wanted.pages.empty() || unasked_.empty()) return write();
  const std::string url = std::move(unasked_.back());
  unasked_.pop_back();
  request_ = std::make_unique<PageRequest>(threads_.loop, url, wanted, [this](const PageImages& images) {
    for (const auto& [pgno, image] : images) batch_->repair.offer(pgno, image);
    ask_next();
  });
}

void PrimaryRepair::write() {
  run([](Batch& batch) { return batch.repair.write(); },
      [this](const Status& written) {
        if (written.ok()) return begin_batch(batch_->last);
        if (written.error().code() != ErrorCode::kBusy || ++write_tries_ == kRepairWriteTriesMax) return end(written);
        write_again_->start(kRepairWritePauseMs);
      });
}

void PrimaryRepair::end(const Status& result) {
  is_done_ = true;
  const std::string damage = database_->info().damage;
  if (damage.empty()) return;
  node_.environment()
      .log.error("the database is damaged, and cannot be repaired now")
      .kv("database", database_->name())
      .kv("what", damage)
      .kv("why", result.ok() ? "neither the change log nor a replica has given the right pages, or they are still in "
                               "the WAL"
                             : result.error().message());
}

}  // namespace litefs
