#include "db/capture/page_sources.h"

#include <cstring>

namespace litefs {

Result<ByteView> FilePages::previous(Pgno pgno, Checksum expected) {
  if (!journal_) return ByteView();
  if (!TRY(journal_->original(pgno, previous_))) return ByteView();
  const Checksum journaled = masked_hash(pgno, previous_);
  if (journaled == expected) return ByteView(previous_);
  // A journal whose writes are not seen may be the next transaction's, which has the page as the file has it.
  TRY(read(pgno, previous_));
  if (masked_hash(pgno, previous_) != journaled) has_met_damage = true;
  return ByteView();
}

Status CurrentPages::read(Pgno pgno, MutableByteView page) {
  if (!TRY(files_.read_current_page(pgno, page))) std::memset(page.data(), 0, page.size());
  return {};
}

}  // namespace litefs
