#include "history/shadow.h"

namespace litefs::rows {

Status restore_scratch_copy(PastDatabase& state, File& file, const RestoreProgress& progress) {
  // The node may need room on the same disk.
  const uint64_t needed = state.info().size_bytes() / 10 * 11, free = TRY(file.free_bytes());
  if (needed <= free) return state.restore(&file, progress);
  return Error(ErrorCode::kNoSpace, "a copy of the database needs " + std::to_string((needed >> 20) + 1) + " MB, and " +
                                        std::to_string(free >> 20) + " MB are free for " + file.path() +
                                        "; TMPDIR names another directory");
}

Result<Shadow> Shadow::create(FileSystem& files, const std::string& scratch_dir) {
  const auto open = [&files, path = scratch_dir + "/shadow"] { return open_scratch_file(files, path); };
  Shadow shadow(PageOverlay::Scratch{open});
  shadow.file_ = TRY(open());
  shadow.replacement_ = TRY(open());
  return shadow;
}

Status Shadow::replace(PastDatabase* state, const RestoreProgress& progress) {
  is_replaced_ = true;
  later_.reset({});
  TRY(replacement_->truncate(0));
  if (!state) return {};
  later_.reset(
      {state->info().page_size, state->info().size_pages, std::bind_front(read_copied_page, std::ref(*replacement_))});
  return restore_scratch_copy(*state, *replacement_, progress);
}

Status Shadow::commit() {
  if (std::exchange(is_replaced_, false)) {
    std::swap(file_, replacement_);
    TRY(replacement_->truncate(0));
  }
  TRY(later_.for_each(
      [this](Pgno pgno, ByteView page) { return file_->write_at(uint64_t{pgno - 1} * page.size(), page); }));
  earlier_ = later_.pages();
  earlier_.read = std::bind_front(read_copied_page, std::ref(*file_));
  later_.reset(earlier_);
  return {};
}

}  // namespace litefs::rows
