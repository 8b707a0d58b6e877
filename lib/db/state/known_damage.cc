#include "db/state/known_damage.h"

namespace litefs {
namespace {
constexpr size_t kDamageEntryBytes = 20;
}  // namespace

KnownDamage::Pages& KnownDamage::loaded() {
  if (pages_) return *pages_;
  Pages& pages = pages_.emplace();
  const Result<Bytes> stored = files_.read_all(path_, kPagesMax * kDamageEntryBytes);
  for (size_t at = 0; stored.ok() && at + kDamageEntryBytes <= stored.value().size(); at += kDamageEntryBytes) {
    const uint8_t* entry = stored.value().data() + at;
    pages[load_le32(entry)] = {Checksum{load_le64(entry + 4)}, Checksum{load_le64(entry + 12)}};
  }
  return pages;
}

const KnownDamage::Pages& KnownDamage::pages() { return loaded(); }

bool KnownDamage::has(Pgno pgno, const Hashes& hashes) {
  const auto known = loaded().find(pgno);
  return known != loaded().end() && known->second == hashes;
}

void KnownDamage::add(Pgno pgno, const Hashes& hashes) {
  if (has(pgno, hashes) || loaded().size() >= kPagesMax) return;
  loaded()[pgno] = hashes;
  is_changed_ = true;
}

void KnownDamage::remove(Pgno pgno) {
  if (loaded().erase(pgno) != 0) is_changed_ = true;
}

void KnownDamage::clear() {
  if (!loaded().empty()) is_changed_ = true;
  loaded().clear();
}

Status KnownDamage::store() {
  if (!is_changed_) return {};
  if (loaded().empty()) {
    TRY(files_.remove_if_there(path_));
  } else {
    Bytes entries;
    ByteWriter writer(entries);
    for (const auto& [pgno, hashes] : loaded()) {
      writer.le32(pgno);
      writer.le64(hashes.right.value);
      writer.le64(hashes.found.value);
    }
    const std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kCreate));
    TRY(file->write_at(0, entries));
    TRY(file->truncate(entries.size()));
    TRY(file->sync());
  }
  TRY(files_.sync_directory(directory_of(path_)));
  is_changed_ = false;
  return {};
}

}  // namespace litefs
