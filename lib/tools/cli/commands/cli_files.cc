#include "tools/cli/commands/cli_files.h"

#include <sys/stat.h>

#include <filesystem>

#include "backup/bootstrap/file_match.h"
#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"
#include "env/data_layout.h"
#include "files/file_tree.h"
#include "files/past_archive.h"
#include "files/unpack.h"
#include "operations/backup/backup_session.h"
#include "operations/backup/restore_report.h"
#include "operations/client/temporary_directory.h"
#include "tools/cli/commands/backup_flags.h"

namespace litefs {
namespace {

// Is given the archive, what to call between its steps, and which names are databases'.
using ArchiveWork = std::function<Status(Archive& archive, const Unpacking& how)>;

std::string path_for_people(const std::string& path) { return path.starts_with("./") ? path.substr(2) : path; }

// A word is relative to the first directory, begins with the key of another one, or is absolute.
Result<std::string> archive_path_of(CliCall& call, Archive& archive, const std::string& word) {
  std::string path = std::filesystem::path(word).lexically_normal();
  if (path.size() > 1 && path.ends_with('/')) path.pop_back();
  if (path.starts_with('/')) {
    const Result<LoadedConfig> config = config_of_call(call);
    FileTree tree(config.ok() ? config.value().options.program.files.directories : FilesOptions().directories, {}, "");
    const auto root = std::ranges::find_if(tree.roots(), [&](const auto& one) { return is_inside(path, one.path); });
    if (root == tree.roots().end())
      return Error(ErrorCode::kNotFound,
                   path + " is not in a files.dir; give the path as 'litefs files list' shows it");
    path = root->key + path.substr(root->path.size());
  } else if (path != kFirstRoot && !(path.starts_with('@') && TRY(archive.find(root_key_of(path))))) {
    path = "./" + path;
  }
  if (TRY(archive.find(path))) return path;
  return Error(ErrorCode::kNotFound, "there is no file '" + word + "'" + (call.has("time") ? " at that moment" : ""));
}

std::string mode_text(const FileEntry& entry) {
  std::string text = entry.kind == FileEntry::Kind::kFile ? "-" : entry.kind == FileEntry::Kind::kLink ? "l" : "d";
  const std::string_view all = "rwxrwxrwx";
  for (size_t at = 0; at < all.size(); ++at) text += (entry.mode & (S_IRUSR >> at)) != 0 ? all[at] : '-';
  return text;
}

Status list_files(CliCall& call, Archive& archive, const Unpacking& how) {
  const std::string top = call.words().size() == 1 ? "" : TRY(archive_path_of(call, archive, call.words()[1]));
  Table table({"MODE", "SIZE", "CHANGED", "PATH"});
  JsonWriter json;
  json.begin_object().key("files").begin_array();
  TRY(archive.each(top, [&](const std::string& path, const FileEntry& entry) -> Status {
    if (path == kFirstRoot) return {};
    const bool is_file = entry.kind == FileEntry::Kind::kFile, is_link = entry.kind == FileEntry::Kind::kLink;
    const std::string time = is_file ? rfc3339_text(std::max<int64_t>(0, entry.mtime_ns / 1'000'000)) : "";
    if (call.has("json")) {
      json.begin_object().key("path").value(path_for_people(path));
      json.key("kind").value(is_file ? "file" : is_link ? "link" : "directory").key("mode").value(entry.mode);
      json.key("size_bytes").value(entry.size_bytes).key("time").value(time);
      json.key("target").value(is_link ? entry.content : "").end_object();
    } else {
      table.row({mode_text(entry), is_file ? size_text(entry.size_bytes) : "", time,
                 printable(path_for_people(path) + (is_link   ? " -> " + entry.content
                                                    : is_file ? ""
                                                              : "/"))});
    }
    return how.progress();
  }));
  call.out() << (call.has("json") ? json.end_array().end_object().take() : table.text());
  return {};
}

Status restore_files(CliCall& call, Archive& archive, const Unpacking& how) {
  const std::string path = TRY(archive_path_of(call, archive, call.words()[1]));
  std::string target = absolute_path(call.words()[2]);
  std::error_code unknown;
  const bool is_directory = std::filesystem::is_directory(target, unknown);
  if (is_directory) target = std::filesystem::canonical(target, unknown);
  const bool is_of_one = TRY(archive.find(path)).value_or(FileEntry()).kind != FileEntry::Kind::kDirectory;
  if (is_of_one && (is_directory || call.words()[2].ends_with('/'))) target += path.substr(path.rfind('/'));
  const Unpacked unpacked = TRY(unpack(archive, path, target, {call.has("force"), how.progress, how.is_database}));
  call.show_done(call.out(), "restored " + std::to_string(unpacked.files) +
                                 (unpacked.files == 1 ? " file, " : " files, ") + size_text(unpacked.size_bytes) +
                                 ", to " + target);
  return {};
}

// The databases among the files are not in the archive.
Status name_databases(CliCall& call, Archive& archive, const BackupSummary& summary) {
  const std::string path = call.words().size() == 1 ? kFirstRoot : TRY(archive_path_of(call, archive, call.words()[1]));
  const std::string root = root_key_of(path);
  const std::string place = TRY(archive.find(root)).value_or(FileEntry()).content + path.substr(root.size());
  for (const BackedUpDatabase& database : summary.databases) {
    const bool is_below =
        is_at_or_below(place.starts_with('/') || place.empty() ? "/" + database.name : database.name, place);
    if (!is_below || database.name == kArchiveName || (database.size_bytes == 0 && !call.has("time"))) continue;
    call.err() << "litefs: " << printable(database.name) << " is a database, and left out; 'litefs restore' has it\n";
  }
  return {};
}

Status work_on_backup(CliCall& call, const BackupOptions& backup, const RestorePoint& point, const ArchiveWork& work) {
  const auto read = [&](FileSystem& files, CommandContext& context) -> Result<bool> {
    TemporaryDirectory scratch;
    const std::unique_ptr<BackupSession> session =
        TRY(BackupSession::open(files, backup, TRY(scratch.make("files")), context));
    if (!session->summary().damage.empty())
      call.err() << "litefs: warning: the backup's newest part cannot be read: " << session->summary().damage << "\n";
    TRY(session->run("reading the files", [&](const RestoreProgress& progress) -> Status {
      const Result<std::shared_ptr<PastDatabase>> state =
          open_past_state(session->reader(), kArchiveName, point, progress);
      if (!state.ok() && state.error().code() == ErrorCode::kNotFound)
        return Error(ErrorCode::kNotFound,
                     point.time_ms ? "the backup has no files at that moment" : "the backup has no files");
      const std::unique_ptr<PastArchive> past = TRY(PastArchive::open(TRY(state)));
      const auto is_database = [&](const std::string& name) {
        const BackedUpDatabase* const database = find_database(session->summary(), name);
        const int64_t then_ms = point.time_ms.value_or(INT64_MAX);
        if (database == nullptr || database->spans.empty() || database->spans.front().first_ms > then_ms) return false;
        return database->size_bytes != 0 || database->spans.back().last_ms > then_ms;
      };
      const Status done =
          work(past->archive(), {.progress = [&] { return progress(0, 0); }, .is_database = is_database});
      return done.ok() ? name_databases(call, past->archive(), session->summary()) : past->explained(done.error());
    }));
    return true;
  };
  TRY(until_signal<bool>(call, NodeClient(""), read));
  return {};
}

// A node without a backup still has the present files.
Status work_on_node(const Options& options, const ArchiveWork& work) {
  const std::string path = (options.program.serve.is_on || !posix_file_system()->info(options.fuse_dir + "/.lag").ok()
                                ? databases_dir(options.data_dir, kArchiveName)
                                : options.fuse_dir) +
                           "/" + kArchiveName;
  if (!TRY(posix_file_system()->exists(path))) return Error(ErrorCode::kNotFound, "this node has stored no files");
  const std::unique_ptr<Archive> archive = TRY(Archive::open_for_reading(path));
  TRY(archive->begin_reading());
  const auto is_database = [&](const std::string& name) {
    const std::string wal = options.program.serve.dir + "/" + name + "-wal";
    return posix_file_system()->info(options.data_dir + "/meta/" + escape_database_name(name)).ok() &&
           posix_file_system()->info(wal).ok();
  };
  return work(*archive, {.is_database = is_database});
}

}  // namespace

Result<int> files_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const bool lists = !words.empty() && words[0] == "list";
  if (!lists && (words.empty() || words[0] != "restore")) return call.wrong("files takes list or restore");
  if (lists && (words.size() > 2 || call.has("force")))
    return call.wrong("files list takes at most one path, and no -force");
  if (!lists && (words.size() != 3 || words[2].empty()))
    return call.wrong("files restore takes a path and where to write it");
  const ArchiveWork work = std::bind_front(lists ? list_files : restore_files, std::ref(call));
  const std::optional<ParsedTime> time = TRY(chosen_time(call));
  if (!time && !call.has("from") && !names_a_node(call)) {
    const Result<LoadedConfig> config = config_of_call(call);
    if (config.ok() && !config.value().options.backup.is_on()) {
      TRY(work_on_node(config.value().options, work));
      return 0;
    }
  }
  const BackupOptions backup = TRY(chosen_store(call));
  if (time && !call.has("json")) call.err() << taken_time_text(time_text(call), *time) << std::endl;
  TRY(work_on_backup(call, backup, {.time_ms = time ? std::optional(time->wall_ms) : std::nullopt}, work));
  return 0;
}

}  // namespace litefs
