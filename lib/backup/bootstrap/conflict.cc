#include "backup/bootstrap/conflict.h"

#include <filesystem>

#include "backup/bootstrap/restore_note.h"
#include "backup/read/restore_command.h"
#include "base/text.h"
#include "base/time_text.h"

namespace litefs {
namespace {

constexpr size_t kChoiceBytesMax = 64;

std::string choice_path(const std::string& path) {
  const size_t name_at = path.rfind('/') + 1;
  return path.substr(0, name_at) + "." + path.substr(name_at) + "-resolved";
}

std::string choice_text(OnConflict choice, Checksum content) {
  return (choice == OnConflict::kFile ? "file " : "backup ") + hex16(content.value) + "\n";
}

// kRefuse: `litefs resolve` has chosen nothing for this content.
Result<OnConflict> read_choice(FileSystem& files, const std::string& path, Checksum content) {
  if (!TRY(files.exists(choice_path(path)))) return OnConflict::kRefuse;
  const Bytes bytes = TRY(files.read_all(choice_path(path), kChoiceBytesMax));
  for (const OnConflict choice : {OnConflict::kFile, OnConflict::kBackup}) {
    if (std::string(bytes.begin(), bytes.end()).contains(choice_text(choice, content))) return choice;
  }
  return OnConflict::kRefuse;
}

}  // namespace

Status note_choice(FileSystem& files, const std::string& path, OnConflict choice) {
  std::string text = choice_text(choice, TRY(read_file_content(files, path)).checksum);
  // A start passes over a WAL that the node has left beside the former file.
  if (TRY(files.exists(path + "-wal"))) {
    const Result<FileContent> alone = read_file_content(files, path, false);
    if (alone.ok()) text += choice_text(choice, alone.value().checksum);
  }
  return files.write_atomically(choice_path(path), as_bytes(text));
}

Status add_choice(FileSystem& files, const Options& options, const std::string& path, Checksum content,
                  FoundFile& found, int64_t committed_ms) {
  const OnConflict by_hand = TRY(read_choice(files, path, content));
  found.choice = by_hand != OnConflict::kRefuse ? by_hand : options.on_conflict;
  // Without a base, an image may have brought the choice together with the file.
  if (by_hand != OnConflict::kFile || !found.has_base || found.content == FoundFile::Content::kUnusable) return {};
  // A file that the owner has chosen since the last commit does not catch up.
  if (TRY(files.info(choice_path(path))).mtime_ns / 1'000'000 >= committed_ms) {
    found.content = FoundFile::Content::kUnknown;
    found.may_be_crash = false;
  }
  return {};
}

void forget_notes(FileSystem& files, const std::string& path) {
  RestoreNote::remove(files, path);
  static_cast<void>(files.remove_if_there(choice_path(path)).ok());
}

Error conflict_error(const std::string& path, const FileContent& content, const OtherVersion& other,
                     bool was_restored) {
  const std::string shown = shell_word(std::filesystem::path(path).lexically_normal().string());
  std::string text = shown + " differs from what " + other.holder +
                     " has, and neither continues the other. The file has " + std::to_string(content.size_bytes) +
                     " bytes and the checksum " + hex16(content.checksum.value) + "; " + other.holder + " has " +
                     std::to_string(other.size_bytes) + " bytes at " + position_text(other.position);
  if (other.committed_ms != 0) text += ", committed at " + rfc3339_text(other.committed_ms);
  if (was_restored) text += ". There were commits after the file's restore: run migrations after litefs has started";
  return {ErrorCode::kInvalid, text + ". Run 'litefs resolve -keep file " + shown +
                                   "' or 'litefs resolve -keep backup " + shown +
                                   "', and start again. For unattended starts, set data.on-conflict " +
                                   "(-on-conflict). If the file is another database, give backup.url a new prefix"};
}

void report_taken(const NodeEnvironment& environment, const Options& options, ChangedFile file,
                  const Position& replaced, bool is_other_file) {
  file.way_back = options.backup.is_on() ? restore_command(options, file.name, replaced)
                                         : "there is no backup; see 'litefs kept list' on a replica";
  (is_other_file ? environment.log.warning("a file that was put in place replaces the newest state")
                 : environment.log.info("the file was written while the node was stopped"))
      .kv("database", file.name)
      .kv("to_go_back", file.way_back);
  report_change(environment, options, std::move(file));
}

void report_change(const NodeEnvironment& environment, const Options& options, ChangedFile file) {
  file.found_ms = environment.clock.wall_ms();
  const Status added = add_changed_file(environment.files, options.data_dir, file);
  if (!added.ok())
    environment.log.warning("the status will lack a changed file").kv("database", file.name).error(added.error());
}

}  // namespace litefs
