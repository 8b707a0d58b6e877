#include "backup/bootstrap/restore_note.h"

#include <sstream>

namespace litefs {
namespace {

constexpr std::string_view kRestoreNoteHead = "litefs-restored 1 ";
constexpr size_t kRestoreNoteBytesMax = 256;

std::string restore_note_path(const std::string& database) {
  const size_t name_at = database.rfind('/') + 1;
  return database.substr(0, name_at) + "." + database.substr(name_at) + "-restored";
}

}  // namespace

std::optional<RestoreNote> RestoreNote::read(FileSystem& files, const std::string& database) {
  const Result<Bytes> bytes = files.read_all(restore_note_path(database), kRestoreNoteBytesMax);
  const std::string text = bytes.ok() ? std::string(bytes.value().begin(), bytes.value().end()) : "";
  if (!text.starts_with(kRestoreNoteHead)) return std::nullopt;
  std::istringstream in(text.substr(kRestoreNoteHead.size()));
  RestoreNote note;
  in >> std::hex >> note.newest.epoch.value >> note.newest.txid.value >> note.newest.checksum.value >> note.is_earlier;
  if (!in) return std::nullopt;
  in >> note.cluster >> note.restored_ms >> note.boot;
  return note;
}

Status RestoreNote::write(FileSystem& files, const std::string& database) const {
  const std::string text = std::string(kRestoreNoteHead) + hex16(newest.epoch.value) + " " + hex16(newest.txid.value) +
                           " " + hex16(newest.checksum.value) + (is_earlier ? " 1 " : " 0 ") + hex16(cluster) + " " +
                           hex16(static_cast<uint64_t>(restored_ms)) + " " + boot + "\n";
  return files.write_atomically(restore_note_path(database), as_bytes(text));
}

void RestoreNote::remove(FileSystem& files, const std::string& database) {
  static_cast<void>(files.remove_if_there(restore_note_path(database)).ok());
}

bool RestoreNote::follows(const RestorableSpan& span, uint64_t own_cluster, Clock& clock) const {
  if (cluster == 0 || cluster == own_cluster) return newest == span.last;
  // A note of another boot may have come with an image, and its time from another clock.
  return boot == clock.boot_id() && restored_ms >= span.last_ms;
}

}  // namespace litefs
