#include "db/capture/write_set.h"

#include "sqlite/free_list.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

constexpr uint64_t kPgnoMax = 0xfffffffe;  // of SQLite
constexpr size_t kManyFreeLeaves = 10000;

}  // namespace

void WriteSet::note_write(uint64_t offset_bytes, uint64_t size_bytes) {
  const uint32_t page_size = state_.control().page_size;
  if (page_size == 0 || size_bytes == 0) return;  // a new database: all of it is captured
  const uint64_t last = (offset_bytes + size_bytes - 1) / page_size;
  for (uint64_t index = offset_bytes / page_size; index <= last && index < kPgnoMax; ++index) {
    seen_.add(static_cast<Pgno>(index + 1));
  }
}

Status WriteSet::add_unseen(const JournalIndex& journal, Pgno size_after, PageSet& pages) {
  for (const auto& [pgno, offset] : journal.places()) pages.add(pgno);
  for (Pgno pgno = journal.header().original_size + 1; pgno <= size_after; ++pgno) pages.add(pgno);
  Bytes page(journal.header().page_size);
  if (!TRY(journal.original(1, page)) || !has_reached_commit(page)) return add_free_leaves(journal, pages);
  if (!has_free_pages(page)) return {};
  // SQLite journals a trunk before it takes one of its leaves into use (allocateBtreePage).
  for (const auto& [pgno, offset] : journal.places()) {
    TRY(journal.original(pgno, page));
    visit_trunk_leaves(page, journal.header().original_size, [&](Pgno leaf) { pages.add(leaf); });
  }
  return {};
}

// The first page is never spilled. So the file has another change counter only when a commit has synced all of the
// journal. Before that a leaf may be written whose trunk is in a part of the journal that does not count yet.
bool WriteSet::has_reached_commit(ByteView first_page_before) {
  const Result<DatabaseHeader> before = DatabaseHeader::parse(first_page_before);
  const Result<std::optional<DatabaseHeader>> now = files_.read_header();
  return before.ok() && now.ok() && now.value() && now.value()->change_counter != before.value().change_counter;
}

Status WriteSet::add_free_leaves(const JournalIndex& journal, PageSet& pages) {
  size_t leaves = 0;
  auto read_old = [&](Pgno pgno, MutableByteView page) NO_THREAD_SAFETY_ANALYSIS -> Status {
    if (TRY(journal.original(pgno, page))) return {};
    return files_.read_file_page(pgno, page);
  };
  TRY(visit_free_leaves(journal.header().page_size, journal.header().original_size, read_old, [&](Pgno leaf) {
    pages.add(leaf);
    ++leaves;
  }));
  if (leaves > kManyFreeLeaves && !warned_of_leaves_) {
    warned_of_leaves_ = true;
    state_.env.log
        .warning(
            "all free pages are compared after a rollback, and after commits in locking_mode=EXCLUSIVE, where the node "
            "does not see the writes: VACUUM ends this")
        .kv("database", state_.paths.name())
        .kv("pages", leaves);
  }
  return {};
}

}  // namespace litefs
