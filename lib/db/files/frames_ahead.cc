#include "db/files/frames_ahead.h"

namespace litefs {

Status FramesAhead::read_on(File& wal, const WalHeader& header, const WalAnchor& anchor, uint32_t last) {
  // Frames beyond the last one may have been overwritten since they were read.
  if (salts_ != header.salts || next_ > last + 1) clear();
  if (next_ == 0) {
    salts_ = header.salts;
    first_ = next_ = (header.salts == anchor.salts ? anchor.frame : 0) + 1;
  }
  for (; next_ <= last; ++next_) {
    uint8_t bytes[kWalFrameHeaderBytes];
    if (TRY(wal.read_at(header.frame_offset(next_), bytes)) != sizeof bytes) break;
    // While it has frames overwritten SQLite writes new ones without salts (walEncodeFrame).
    const WalSalts salts = load_salts(bytes + 8);
    const Pgno pgno = load_be32(bytes);
    if (pgno == 0 || (salts != header.salts && salts != WalSalts())) break;
    older_.push_back(newest_.get(pgno));
    newest_.set(pgno, next_);
  }
  return {};
}

Result<bool> FramesAhead::find(Pgno pgno, const std::function<Result<bool>(uint32_t frame)>& visit) const {
  for (uint32_t frame = newest_.get(pgno); frame != 0; frame = older_[frame - first_]) {
    if (TRY(visit(frame))) return true;
  }
  return false;
}

}  // namespace litefs
