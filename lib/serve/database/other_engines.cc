#include "serve/database/other_engines.h"

#include <sys/stat.h>

#include <array>
#include <memory>

#include "env/data_layout.h"
#include "env/lock_kinds.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

constexpr size_t kWriterVersionOffset = 96;

std::string marker_path(const std::string& data_dir, const std::string& database_name, const char* engine) {
  return data_dir + "/other-engines/" + engine + "/" + escape_database_name(database_name);
}

Result<bool> has_turso_header(File& file) {
  std::array<uint8_t, kDatabaseHeaderBytes> bytes{};
  const Result<DatabaseHeader> parsed = DatabaseHeader::parse(ByteView(bytes.data(), TRY(file.read_at(0, bytes))));
  if (!parsed.ok()) return false;
  const DatabaseHeader& header = parsed.value();
  const uint32_t writer_version = load_be32(&bytes[kWriterVersionOffset]);
  return writer_version != 0 && header.version_valid_for == writer_version && header.change_counter != writer_version;
}

Error turso_refusal(const std::string& sign, const std::string& to_go_back) {
  return {ErrorCode::kBusy, sign +
                                ", and Turso does not use SQLite's locks: list the database in serve.exclude, or open "
                                "it only with SQLite and " +
                                to_go_back};
}

}  // namespace

OtherEngines::OtherEngines(FileSystem& files, const std::string& data_dir, const std::string& database_name)
    : files_(files),
      data_dir_(data_dir),
      database_(database_path(data_dir, database_name)),
      turso_marker_(marker_path(data_dir, database_name, "turso")),
      dotfile_marker_(marker_path(data_dir, database_name, "dotfile")) {}

Status OtherEngines::check_not_turso() const {
  const std::unique_ptr<File> file = TRY(files_.open_if_regular(database_));
  if (!file || TRY(file->info()).size_bytes == 0) return {};
  if (has_turso_index())
    return turso_refusal("Turso's index lies beside it", "delete " + database_ + std::string(kTursoIndexSuffix));
  if (TRY(has_turso_header(*file))) return turso_refusal("Turso has created it", "run VACUUM once");
  if (TRY(has_exclusive_lock(*file, 0, 1))) TRY(create_marker(turso_marker_));
  if (!files_.info(turso_marker_).ok()) return {};
  return turso_refusal("a program has locked the whole file, as Turso does", "delete " + turso_marker_);
}

bool OtherEngines::has_turso_index() const { return files_.info(database_ + std::string(kTursoIndexSuffix)).ok(); }

bool OtherEngines::has_lock_directory() const {
  const Result<FileInfo> lock = files_.info(database_ + std::string(kLockDirectorySuffix));
  return lock.ok() && S_ISDIR(lock.value().mode);
}

Status OtherEngines::note_lock_directory() const {
  if (files_.info(dotfile_marker_).ok()) return {};
  const std::unique_ptr<File> file = TRY(files_.open_if_regular(database_));
  if (!file) return {};
  std::array<uint8_t, kDatabaseHeaderBytes> bytes{};
  const size_t size_bytes = TRY(file->read_at(0, bytes));
  const Result<DatabaseHeader> header = DatabaseHeader::parse(ByteView(bytes.data(), size_bytes));
  return size_bytes == 0 || (header.ok() && !header.value().is_wal()) ? create_marker(dotfile_marker_) : Status();
}

Status OtherEngines::check_may_switch() const {
  if (has_lock_directory()) TRY(note_lock_directory());
  if (!files_.info(dotfile_marker_).ok()) return {};
  return Error(ErrorCode::kBusy,
               "a program locks it by a directory, as node-sqlite3-wasm and the VFS unix-dotfile do, and could not "
               "open it in WAL mode: list the database in serve.exclude, or use another driver and delete " +
                   dotfile_marker_);
}

Status OtherEngines::create_marker(const std::string& path) const {
  if (files_.info(path).ok()) return {};
  TRY(files_.make_directories(directory_of(path)));
  TRY(files_.open(path, OpenMode::kCreate));
  const std::string directory = directory_of(path);
  for (const std::string& each : {directory, directory_of(directory), data_dir_}) TRY(files_.sync_directory(each));
  return {};
}

}  // namespace litefs
