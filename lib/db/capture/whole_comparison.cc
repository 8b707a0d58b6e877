#include "db/capture/whole_comparison.h"

#include <functional>

#include "db/state/damage.h"
#include "sqlite/tree_check.h"

namespace litefs {
namespace {

// Notes the changed pages as damage if no commit can have written them: none is a page of a b-tree, and a b-tree needs
// one of them. Damage that the database has had before does not count.
Result<bool> note_destroyed_pages(CommittedState& state, const ChangedPages& pages, PageSource& source,
                                  const std::vector<Pgno>& changed) REQUIRES(capture_mutex) {
  if (changed.empty() || changed.front() == 1 || pages.size_after != state.current().size_pages) return false;
  if (state.control().sums_in_doubt || state.known_damage.pages().size() + changed.size() > KnownDamage::kPagesMax)
    return false;
  // A page apart from the others may be an overflow page that a commit has changed.
  if (changed.back() - changed.front() + 1 != changed.size()) return false;
  KnownDamage::Pages found;
  Bytes page(pages.page_size);
  for (const Pgno pgno : changed) {
    TRY(source.read(pgno, page));
    if (has_tree_header(page)) return false;
    found[pgno] = {state.sums().get(pgno), page_hash(pgno, page)};
  }
  const auto read = std::bind_front(&PageSource::read, &source);
  const Pgno destroyed = TRY(find_destroyed_page(pages.page_size, pages.size_after, read));
  if (!found.contains(destroyed)) return false;
  for (const auto& [pgno, hashes] : found) state.known_damage.add(pgno, hashes);
  TRY(state.known_damage.store());
  state.env.log.error("pages were destroyed, and are not replicated").kv("database", state.paths.name());
  return true;
}

}  // namespace

Status keep_changes(CommittedState& state, ChangedPages& pages, PageSource& source, Compared file) {
  if (pages.replaces) return {};
  if (pages.doubt == Doubt::kNone) pages.doubt = Doubt::kUnseenWrites;
  std::vector<Pgno> different;
  std::vector<Pgno> changed;
  Damage damage;
  Bytes page(pages.page_size);
  for (const Pgno pgno : pages.pgnos) {
    if (pgno == lock_page(pages.page_size)) continue;
    TRY(source.read(pgno, page));
    if (state.agrees(pgno, page)) continue;
    different.push_back(pgno);
    if (state.known_damage.has(pgno, {state.sums().get(pgno), page_hash(pgno, page)})) {
      damage.add(pgno);
    } else {
      changed.push_back(pgno);
    }
  }
  if (file == Compared::kMayBeReplaced && TRY(note_destroyed_pages(state, pages, source, changed))) {
    for (const Pgno pgno : changed) damage.add(pgno);
    changed.clear();
  }
  const bool is_changed = !changed.empty() || pages.size_after != state.current().size_pages;
  const bool records_damage = is_changed && file == Compared::kMayBeReplaced;
  pages.pgnos = std::move(records_damage ? different : changed);
  if (damage.count != 0 && records_damage) {
    state.env.log.error("pages that were found damaged are recorded with the file's other changes, and reach replicas")
        .kv("database", state.paths.name())
        .kv("pages", damage.page_list());
  } else if (damage.count != 0 && state.status.info().damage.empty()) {
    state.status.set_damage(damage.text());
  }
  if (pages.pgnos.empty()) return {};
  Damage recorded;
  for (const Pgno pgno : pages.pgnos) recorded.add(pgno);
  state.env.log.info("pages that differ from their checksums become a transaction")
      .kv("database", state.paths.name())
      .kv("after", state.current().position)
      .kv("pages", recorded.page_list());
  return {};
}

Checksum overlook_damage(CommittedState& state, Checksum sum) {
  // Where the pages give the log's checksum, it was their stored hashes that were damaged.
  if (state.control().applied_last != 0 || sum == state.received().checksum) return sum;
  Damage damage;
  for (const auto& [pgno, hashes] : state.known_damage.pages()) {
    if (hashes.found == Checksum{} || state.sums().get(pgno) != hashes.found) continue;
    state.sums().set(pgno, hashes.right);
    sum ^= hashes.found;
    sum ^= hashes.right;
    damage.add(pgno);
  }
  if (damage.count != 0) state.status.set_damage(damage.text());
  return sum;
}

}  // namespace litefs
