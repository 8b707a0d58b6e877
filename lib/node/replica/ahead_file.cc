#include "node/replica/ahead_file.h"

#include <algorithm>

namespace litefs {

bool AheadFile::append(uint64_t offset_bytes, ByteView bytes) {
  if (is_given_up_ || write(offset_bytes, bytes).ok()) return true;
  is_given_up_ = true;
  file_.reset();
  return false;
}

Status AheadFile::write(uint64_t offset_bytes, ByteView bytes) {
  if (offset_bytes != size_bytes_) return Error(ErrorCode::kCorrupt, "pages that came ahead have a gap");
  if (!file_) file_ = TRY(open_());
  if (TRY(file_->free_bytes()) < kFreeBytesMin + size_bytes_) return Error(ErrorCode::kNoSpace, "little room is left");
  size_bytes_ += bytes.size();
  return file_->write_at(offset_bytes, bytes);
}

Result<Bytes> AheadFile::piece_of(const wire::LogSplice& splice) {
  Bytes piece(splice.piece_bytes());
  ByteView own = splice.own;
  MutableByteView rest = piece;
  for (const wire::LogSplice::Part& part : splice.parts) {
    std::copy_n(own.begin(), part.own_bytes, rest.begin());
    if (!file_ || !file_->read_exactly(part.ahead_offset_bytes, rest.subspan(part.own_bytes, part.ahead_bytes)).ok())
      return Error(ErrorCode::kBusy, "pages that came ahead of their transaction are not here any more");
    own = own.subspan(part.own_bytes);
    rest = rest.subspan(part.own_bytes + part.ahead_bytes);
  }
  std::copy(own.begin(), own.end(), rest.begin());
  return piece;
}

}  // namespace litefs
