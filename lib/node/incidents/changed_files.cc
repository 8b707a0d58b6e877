#include "node/incidents/changed_files.h"

#include <array>

#include "base/words.h"
#include "db/state/paths.h"

namespace litefs {
namespace {

constexpr const char* kChangedFilesName = "/changed-files";
constexpr size_t kChangedFilesMax = 64;
constexpr size_t kChangedFilesBytesMax = 1U << 20U;

}  // namespace

Result<std::vector<ChangedFile>> read_changed_files(FileSystem& files, const std::string& data_dir) {
  std::vector<ChangedFile> all;
  if (!TRY(files.exists(data_dir + kChangedFilesName))) return all;
  const Bytes bytes = TRY(files.read_all(data_dir + kChangedFilesName, kChangedFilesBytesMax));
  const std::string text(bytes.begin(), bytes.end());
  for (const std::string_view line : parts_of(text, '\n')) {
    Words in(line);
    ChangedFile file;
    in.hex(file.checksum.value).hex(file.found_ms);
    const std::array fields{&file.name, &file.way_back, &file.rejected, &file.follows};
    for (const auto& [field, part] : std::views::zip(fields, parts_of(in.rest(), '\t'))) *field = part;
    if (!in || !check_database_name(file.name).ok()) continue;
    all.push_back(file);
  }
  return all;
}

Status add_changed_file(FileSystem& files, const std::string& data_dir, const ChangedFile& file) {
  std::vector<ChangedFile> all = TRY(read_changed_files(files, data_dir));
  std::erase_if(all, [&](const ChangedFile& one) { return one.name == file.name && one.checksum == file.checksum; });
  if (all.size() >= kChangedFilesMax) all.erase(all.begin());
  all.push_back(file);
  std::string text;
  for (const ChangedFile& one : all) {
    text += hex16(one.checksum.value) + '\t' + hex16(static_cast<uint64_t>(one.found_ms)) + '\t' + one.name + '\t' +
            one.way_back + '\t' + one.rejected + '\t' + one.follows + '\n';
  }
  return files.write_atomically(data_dir + kChangedFilesName, as_bytes(text));
}

// Lost states and salvaged files have their checksum in their names. A file that was taken unread has none.
Result<std::string> find_change_set_aside(FileSystem& files, const std::string& data_dir,
                                          const std::vector<ChangedFile>& changed) {
  for (const ChangedFile& file : changed) {
    if (!file.rejected.empty() && TRY(files.exists(data_dir + file.rejected))) return file.name;
    const std::string lost = DatabasePaths(data_dir, file.name).lost();
    if (file.checksum == Checksum() || !TRY(files.exists(lost))) continue;
    for (const std::string& entry : TRY(files.list(lost))) {
      if (entry.contains(hex16(file.checksum.value))) return file.name;
    }
  }
  return std::string();
}

TimelineEvent file_taken_event(const ChangedFile& file) {
  return {.kind = "file-taken",
          .what = file.name + " was changed while the node was stopped, and is taken as its newest state",
          .remedy = "if that was not meant: " + file.way_back,
          .at_ms = file.found_ms};
}

TimelineEvent change_set_aside_event(const std::string& name) {
  return {.kind = "conflict",
          .what = name + " was changed while the node was stopped, and that version is put aside",
          .remedy =
              "on that node, 'litefs kept list' shows it. Take it with 'litefs kept restore', or repeat the change on "
              "the primary. Then 'litefs kept remove' ends this report"};
}

TimelineEvent change_sent_event(const std::string& name) {
  return {.kind = "change-sent",
          .what = "commits to " + name + " that had bypassed the node were sent to the primary, which has taken them",
          .remedy =
              "start their program with 'litefs run'. If they were not meant, 'litefs kept list' on the primary "
              "shows the state that they have replaced"};
}

}  // namespace litefs
