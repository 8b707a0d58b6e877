#include "backup/bootstrap/restore_note.h"

#include <memory>

#include "base/words.h"
#include "env/file_attribute.h"

namespace litefs {
namespace {

constexpr std::string_view kRestoreNoteHead = "litefs-restored 1 ";
constexpr const char* kRestoreNoteAttribute = "user.litefs.restored";
constexpr size_t kRestoreNoteBytesMax = 256;

std::string restore_note_path(const std::string& database) {
  const size_t name_at = database.rfind('/') + 1;
  return database.substr(0, name_at) + "." + database.substr(name_at) + "-restored";
}

void set_note_attribute(FileSystem& files, const std::string& database, const std::string& text) {
  const Result<std::unique_ptr<File>> file = files.open(database, OpenMode::kReadOnly);
  if (file.ok()) static_cast<void>(write_file_attribute(*file.value(), kRestoreNoteAttribute, text).ok());
}

std::string text_of_note(const RestoreNote& note) {
  const Position& newest = note.newest;
  const std::string moment =
      note.moment_ms == 0 ? "" : (note.boot.empty() ? "- " : " ") + hex16(static_cast<uint64_t>(note.moment_ms));
  return std::string(kRestoreNoteHead) + hex16(newest.epoch.value) + " " + hex16(newest.txid.value) + " " +
         hex16(newest.checksum.value) + (note.is_earlier ? " 1 " : " 0 ") + hex16(note.cluster) + " " +
         hex16(static_cast<uint64_t>(note.restored_ms)) + " " + note.boot + moment + "\n";
}

// The attribute comes first: the note beside the file may be that of a former file.
Result<std::string> find_note_text(FileSystem& files, const std::string& database) {
  const std::unique_ptr<File> file = TRY(files.open_if_there(database, OpenMode::kReadOnly));
  std::string text = file ? read_file_attribute(*file, kRestoreNoteAttribute) : "";
  if (!text.empty()) return text;
  const std::unique_ptr<File> beside = TRY(files.open_if_there(restore_note_path(database), OpenMode::kReadOnly));
  uint8_t bytes[kRestoreNoteBytesMax];
  const size_t count = beside ? TRY(beside->read_at(0, bytes)) : 0;
  return std::string(bytes, bytes + count);
}

}  // namespace

Result<std::optional<RestoreNote>> RestoreNote::read(FileSystem& files, const std::string& database) {
  const std::string text = TRY(find_note_text(files, database));
  if (!text.starts_with(kRestoreNoteHead)) return std::optional<RestoreNote>();
  Words in(std::string_view(text).substr(kRestoreNoteHead.size()));
  RestoreNote note;
  in.hex(note.newest.epoch.value).hex(note.newest.txid.value).hex(note.newest.checksum.value).hex(note.is_earlier);
  if (!in) return std::optional<RestoreNote>();
  in.hex(note.cluster).hex(note.restored_ms).word(note.boot).hex(note.moment_ms);
  if (note.boot == "-") note.boot.clear();
  return std::optional(note);
}

Status RestoreNote::write(FileSystem& files, const std::string& database) const {
  return files.write_atomically(restore_note_path(database), as_bytes(text_of_note(*this)));
}

void RestoreNote::attach(FileSystem& files, const std::string& database) const {
  set_note_attribute(files, database, text_of_note(*this));
}

void RestoreNote::remove(FileSystem& files, const std::string& database) {
  set_note_attribute(files, database, "");
  static_cast<void>(files.remove_if_there(restore_note_path(database)).ok());
}

bool RestoreNote::follows(const RestorableSpan& span, uint64_t own_cluster, Clock& clock) const {
  if (cluster == 0 || cluster == own_cluster) return newest == span.last;
  // A note of another boot may have come with an image, and its time from another clock.
  return boot == clock.boot_id() && restored_ms >= span.last_ms;
}

}  // namespace litefs
