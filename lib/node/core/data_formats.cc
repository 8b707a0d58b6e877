#include "node/core/data_formats.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "base/stored_format.h"
#include "base/words.h"
#include "db/kept/lost_state.h"
#include "db/state/control.h"
#include "env/data_layout.h"

namespace litefs {
namespace {

struct StoredFormat {
  std::string_view name;
  uint64_t version;
};

// Each is specified in the head of the header beside it.
constexpr std::array kStoredFormats = {
    StoredFormat{"formats", 1},  // node/core/data_formats.h
    StoredFormat{"node", 1},     // node/core/node_file.h
    StoredFormat{"mounts", 1},   // env/dead_mounts.h
    StoredFormat{"roster", 1},   // node/authority/roster.h
    StoredFormat{"raft", 1},     // lease/raft/raft_file.h
    StoredFormat{"control", 3},  // db/state/control.h
    StoredFormat{"sums", 1},     // db/state/page_sums.h
    StoredFormat{"past", 1},     // db/state/past_positions.h
    StoredFormat{"segment", 1},  // changelog/change_log.h
    StoredFormat{"record", 1},   // changelog/record.h
    StoredFormat{"lost", 2},     // db/kept/lost_state.h
    StoredFormat{"archive", 1},  // env/data_layout.h
};

constexpr size_t kStoredTextBytesMax = 64u << 10;

std::string formats_path(const std::string& data_dir) { return data_dir + "/formats"; }

Result<std::string> formats_text(FileSystem& files, const std::string& data_dir, bool shares_pages) {
  std::string text;
  for (const StoredFormat& format : kStoredFormats) {
    if (format.name == "archive" && !TRY(files.exists(data_dir + "/" + kArchiveDirName))) continue;
    const uint64_t version = format.name == "lost" && !shares_pages ? 1 : format.version;
    text.append(format.name).append(" ").append(std::to_string(version)).append("\n");
  }
  return text;
}

// What cannot be read may be such a state.
bool may_have_shared_state(FileSystem& files, const std::string& data_dir) {
  const Result<LostStates> lost = list_lost_states(files, data_dir);
  if (!lost.ok()) return lost.error().code() != ErrorCode::kNotFound;
  const auto& [entries, unreadable] = lost.value();
  return !unreadable.empty() ||
         std::any_of(entries.begin(), entries.end(), [](const auto& entry) { return entry.state.shares_pages; });
}

// Empty if there is no such file.
Result<std::string> stored_text(FileSystem& files, const std::string& path) {
  if (!TRY(files.exists(path))) return std::string();
  const Bytes bytes = TRY(files.read_all(path, kStoredTextBytesMax));
  return std::string(bytes.begin(), bytes.end());
}

Status check_format_line(std::string_view line, const std::string& data_dir) {
  Words words(line);
  std::string name;
  uint64_t version = 0;
  if (!words.word(name)) return {};
  if (!words.number(version)) {
    return Error(ErrorCode::kCorrupt, formats_path(data_dir) + " is damaged: remove it if no later release of " +
                                          "liblitefs has run on this data directory");
  }
  const auto* known = std::find_if(kStoredFormats.begin(), kStoredFormats.end(),
                                   [&](const StoredFormat& format) { return format.name == name; });
  if (known != kStoredFormats.end() && version <= known->version) return {};
  return written_by_later_release("the data directory " + data_dir + " (format '" + name + "', version " +
                                  std::to_string(version) + ")");
}

// The release of commit c887370 let applications read all that a replica held, and noted nothing of it. Later releases
// serve a database without its primary only if its control file says that it has been served before.
Status mark_replicas_as_served(FileSystem& files, const std::string& data_dir) {
  const std::string meta = data_dir + "/meta/";
  if (!TRY(files.exists(meta))) return {};
  for (const std::string& name : TRY(files.list(meta))) {
    const std::string path = meta + name + "/control";
    // A file that cannot be opened stops its own database later, and not the node.
    if (!files.info(path).ok()) continue;
    const Result<std::unique_ptr<Control>> opened = Control::open(files, path);
    if (!opened.ok()) continue;
    Control& control = *opened.value();
    ControlState state = control.state();
    if (state.applied_last != 1 || state.current.size_pages == 0) continue;
    state.applied_last = kAppliedAndShown;
    control.store(state);
    TRY(control.sync());
  }
  return {};
}

}  // namespace

Status check_data_formats(FileSystem& files, const std::string& data_dir) {
  const std::string text = TRY(stored_text(files, formats_path(data_dir)));
  for (const std::string_view line : parts_of(text, '\n')) TRY(check_format_line(line, data_dir));
  return {};
}

Status upgrade_data_formats(FileSystem& files, const std::string& data_dir) {
  // Only the release of commit c887370 writes DATA/node without this key.
  const bool is_of_first_release = !TRY(stored_text(files, data_dir + "/node")).contains("epoch-of");
  const std::string stored = TRY(stored_text(files, formats_path(data_dir)));
  if (stored.empty() && is_of_first_release) TRY(mark_replicas_as_served(files, data_dir));
  if (stored == TRY(formats_text(files, data_dir, false))) return {};
  const std::string text = TRY(formats_text(files, data_dir, may_have_shared_state(files, data_dir)));
  if (stored == text) return {};
  const Status written = files.write_atomically(formats_path(data_dir), as_bytes(text));
  // A missing file means the same versions, so a node can start on a full disk.
  return written.ok() || written.error().code() == ErrorCode::kNoSpace ? Status() : written;
}

Status raise_lost_format(FileSystem& files, const std::string& data_dir) {
  const std::string text = TRY(formats_text(files, data_dir, true));
  if (TRY(stored_text(files, formats_path(data_dir))) == text) return {};
  return files.write_atomically(formats_path(data_dir), as_bytes(text));
}

}  // namespace litefs
