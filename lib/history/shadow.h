// A private copy of one state of a database, and over it the pages of a later state. Records hold only forward changes,
// so this is where the old rows come from. Its files have no names, and end with it.
//
// Thread rule: one thread at a time.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "backup/read/backup_reader.h"
#include "rows/page_overlay.h"

namespace litefs::rows {

// Checks the free space first.
Status restore_scratch_copy(PastDatabase& state, File& file, const RestoreProgress& progress);

class Shadow {
 public:
  // Both states are empty at first.
  static Result<Shadow> create(FileSystem& files, const std::string& scratch_dir);

  // These two change the later state. Each page is proved by its checksum. A null `state` is a deleted database.
  Status replace(PastDatabase* state, const RestoreProgress& progress);
  Status apply(RecordReader& record, PageCodec& codec) { return later_.apply(record, codec); }
  // Makes the later state the earlier one.
  Status commit();

  // Valid until the next call of another function.
  PageChange change() const { return {earlier_, later_.pages(), later_.changed(), is_replaced_}; }

 private:
  explicit Shadow(PageOverlay::Scratch scratch) : later_(std::move(scratch)) {}

  std::unique_ptr<File> file_;
  Pages earlier_;  // in file_
  std::unique_ptr<File> replacement_;
  bool is_replaced_ = false;
  PageOverlay later_;  // over one of the two files
};

}  // namespace litefs::rows
