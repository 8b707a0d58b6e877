#include "db/files/checkpoint_note.h"

#include "base/bytes.h"

namespace litefs {
namespace {

constexpr uint64_t kCheckpointNoteOffset = 4064;

Bytes checkpoint_note_of(const FileInfo& file) {
  Bytes note;
  ByteWriter writer(note);
  writer.le64(static_cast<uint64_t>(file.mtime_ns));
  writer.le64(file.size_bytes);
  return note;
}

}  // namespace

Status note_checkpointed_file(FileSystem& files, const DatabasePaths& paths, const FileInfo& file) {
  return TRY(files.open(paths.control(), OpenMode::kReadWrite))
      ->write_at(kCheckpointNoteOffset, checkpoint_note_of(file));
}

Result<bool> is_as_checkpointed(FileSystem& files, const DatabasePaths& paths, const FileInfo& file) {
  const Bytes expected = checkpoint_note_of(file);
  Bytes note(expected.size());
  TRY(TRY(files.open(paths.control(), OpenMode::kReadOnly))->read_at(kCheckpointNoteOffset, note));
  // Whole seconds are too coarse to show that nobody has written since.
  return note == expected && file.mtime_ns % 1'000'000'000 != 0;
}

}  // namespace litefs
