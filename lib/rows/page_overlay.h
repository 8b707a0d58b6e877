// The pages in which a later state of a database differs from a base. They are in memory, and beyond a limit in a
// scratch file. After an error the overlay has a part of the change, and needs reset().
//
// Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <memory>
#include <unordered_map>
#include <utility>
#include <vector>

#include "changelog/record.h"
#include "env/file.h"
#include "rows/decoder.h"

namespace litefs::rows {

// Reads a page as records have it: with zeros for its local bytes, and for what is beyond the file's end.
Status read_copied_page(File& file, Pgno pgno, MutableByteView page);
// Creates a file at `path`, and removes its name.
Result<std::unique_ptr<File>> open_scratch_file(FileSystem& files, const std::string& path);
// The node compares pages if it has not seen each commit, as after its own downtime.
bool may_merge_commits(const RecordHeader& header);

class PageOverlay {
 public:
  struct Scratch {
    std::function<Result<std::unique_ptr<File>>()> open;
    std::function<Status(File&, uint64_t offset_bytes, ByteView)> write = &File::write_at;
  };

  explicit PageOverlay(Scratch scratch) : scratch_(std::move(scratch)) {}

  // Forgets all changes.
  void reset(Pages base);
  // kCorrupt: a page does not get the checksum that the record gives it.
  Status apply(RecordReader& record, PageCodec& codec);
  // Takes the changes of an overlay whose base is this one.
  Status absorb(const PageOverlay& later);

  // These three are valid until the overlay changes or moves.
  Pages pages() const;
  std::span<const Pgno> changed() const { return changed_; }
  PageChange change() const { return {base_, pages(), changed_}; }
  // Gives each changed page that the later state has.
  Status for_each(const std::function<Status(Pgno, ByteView)>& take) const;
  bool has_spilled() const { return spilled_ != nullptr; }

 private:
  static constexpr size_t kMemoryBytesMax = 8u << 20;

  void forget_changes();
  void resize(uint32_t page_size, Pgno size_pages);
  Status read(Pgno pgno, MutableByteView page) const;
  Status put(Pgno pgno, ByteView page);

  Scratch scratch_;
  Pages base_;
  uint32_t page_size_ = 0;
  Pgno size_pages_ = 0;
  std::unordered_map<Pgno, Bytes> in_memory_;
  std::unique_ptr<File> spilled_;  // sparse: each page is where it is in the database
  std::vector<Pgno> changed_;
  std::vector<bool> is_changed_;
};

}  // namespace litefs::rows
