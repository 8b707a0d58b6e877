#include "db/kept/lost_state.h"

#include <algorithm>

#include "base/stored_format.h"
#include "db/state/page_hashes.h"
#include "db/state/paths.h"
#include "db/state/shared_pages.h"
#include "env/meta_directories.h"

namespace litefs {
namespace {

constexpr const char* kFirstLine = "litefs-lost 1\n";
constexpr const char* kSharingFirstLine = "litefs-lost 2\n";
constexpr const char* kManifestSuffix = ".manifest";
constexpr size_t kManifestBytesMax = 64u << 10;
constexpr const char* kUnknown = "unknown";

std::string words_of(const Position& p) {
  return hex16(p.epoch.value) + " " + hex16(p.txid.value) + " " + hex16(p.checksum.value);
}

std::string one_line(std::string text) {
  std::replace_if(
      text.begin(), text.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; }, ' ');
  return text;
}

// Takes a manifest's lines one after another, by their keys.
class Lines {
 public:
  explicit Lines(std::string_view text) : rest_(text) {}

  Result<std::string> value(const std::string& key) {
    size_t end = rest_.find('\n');
    if (end == std::string_view::npos || rest_.substr(0, key.size() + 1) != key + " ") {
      return Error(ErrorCode::kCorrupt, "manifest: no line '" + key + "' where it should be");
    }
    std::string out(rest_.substr(key.size() + 1, end - key.size() - 1));
    rest_.remove_prefix(end + 1);
    return out;
  }
  Result<uint64_t> number(const std::string& key, uint64_t max) {
    const std::string text = TRY(value(key));
    uint64_t out = 0;
    for (char c : text) {
      if (c < '0' || c > '9' || out > (max - static_cast<uint64_t>(c - '0')) / 10) {
        return Error(ErrorCode::kCorrupt, "manifest: '" + key + "' is no number in range");
      }
      out = out * 10 + static_cast<uint64_t>(c - '0');
    }
    if (text.empty()) return Error(ErrorCode::kCorrupt, "manifest: '" + key + "' has no value");
    return out;
  }
  Result<uint64_t> hex(const std::string& key) { return parse_hex16(TRY(value(key))); }
  Result<std::optional<Position>> position(const std::string& key, bool may_be_unknown) {
    const std::string text = TRY(value(key));
    if (may_be_unknown && text == kUnknown) return std::optional<Position>();
    if (text.size() != 50 || text[16] != ' ' || text[33] != ' ') {
      return Error(ErrorCode::kCorrupt, "manifest: '" + key + "' is no position");
    }
    Position p;
    p.epoch.value = TRY(parse_hex16(text.substr(0, 16)));
    p.txid.value = TRY(parse_hex16(text.substr(17, 16)));
    p.checksum.value = TRY(parse_hex16(text.substr(34, 16)));
    return std::optional<Position>(p);
  }
  bool next_is_unknown(const std::string& key) const {
    const std::string line = key + " " + kUnknown + "\n";
    return rest_.substr(0, line.size()) == line;
  }
  size_t left() const { return rest_.size(); }

 private:
  std::string_view rest_;
};

}  // namespace

std::string LostState::id() const { return hex16(position.txid.value) + "-" + hex16(position.checksum.value); }

std::string lost_image_path(const std::string& lost_dir, const std::string& id) { return lost_dir + "/" + id + ".db"; }
std::string lost_manifest_path(const std::string& lost_dir, const std::string& id) {
  return lost_dir + "/" + id + kManifestSuffix;
}

Bytes LostState::encode() const {
  std::string text = shares_pages ? kSharingFirstLine : kFirstLine;
  text += "database " + one_line(database) + "\n";
  text += "database-id " + hex16(database_id.value) + "\n";
  text += "kept-at " + std::to_string(std::max<int64_t>(kept_wall_ms, 0)) + "\n";
  text += "why " + one_line(why) + "\n";
  text += "position " + words_of(position) + "\n";
  text += "diverged-at " + (diverged_at ? words_of(*diverged_at) : kUnknown) + "\n";
  text += "transactions " + (transactions ? std::to_string(*transactions) : kUnknown) + "\n";
  text += "page-size " + std::to_string(page_size) + "\n";
  text += "pages " + std::to_string(size_pages) + "\n";
  text += "checksum " + hex16(page_hash(0, as_bytes(text)).value) + "\n";
  return Bytes(text.begin(), text.end());
}

Result<LostState> LostState::parse(ByteView manifest) {
  std::string_view text(reinterpret_cast<const char*>(manifest.data()), manifest.size());
  TRY(check_not_later(manifest, "litefs-lost 2", "the manifest"));
  if (!text.starts_with(kFirstLine) && !text.starts_with(kSharingFirstLine)) {
    return Error(ErrorCode::kCorrupt, "manifest: it does not begin with 'litefs-lost' and a version");
  }
  Lines lines(text.substr(std::string_view(kFirstLine).size()));
  LostState s;
  s.shares_pages = text.starts_with(kSharingFirstLine);
  s.database = TRY(lines.value("database"));
  s.database_id.value = TRY(lines.hex("database-id"));
  s.kept_wall_ms = static_cast<int64_t>(TRY(lines.number("kept-at", INT64_MAX)));
  s.why = TRY(lines.value("why"));
  s.position = *TRY(lines.position("position", false));
  s.diverged_at = TRY(lines.position("diverged-at", true));
  if (lines.next_is_unknown("transactions")) {
    TRY(lines.value("transactions"));
  } else {
    s.transactions = TRY(lines.number("transactions", UINT64_MAX));
  }
  const uint64_t page_size = TRY(lines.number("page-size", kPageBytesMax));
  s.size_pages = static_cast<Pgno>(TRY(lines.number("pages", UINT32_MAX - 1)));
  const ByteView hashed = manifest.first(manifest.size() - lines.left());
  const uint64_t hash = TRY(lines.hex("checksum"));
  if (lines.left() != 0 || page_hash(0, hashed).value != hash) {
    return Error(ErrorCode::kCorrupt, "manifest: its checksum is wrong");
  }
  if (!valid_page_size(page_size)) return Error(ErrorCode::kCorrupt, "manifest: no page size of SQLite's");
  s.page_size = static_cast<uint32_t>(page_size);
  return s;
}

Result<LostState> read_manifest(FileSystem& files, const std::string& path) {
  Result<Bytes> manifest = files.read_all(path, kManifestBytesMax);
  Result<LostState> state = manifest.ok() ? LostState::parse(manifest.value()) : Result<LostState>(manifest.error());
  return state.ok() ? state : state.error().with_context(path);
}

Status read_manifests(FileSystem& files, const std::string& directory, LostStates& out) {
  Result<std::vector<std::string>> names = files.list(directory);
  if (!names.ok() && names.error().code() == ErrorCode::kNotFound) return {};
  for (const std::string& file : TRY(std::move(names))) {
    if (!file.ends_with(kManifestSuffix)) continue;
    const std::string path = directory + "/" + file;
    Result<LostState> state = read_manifest(files, path);
    if (!state.ok()) {
      out.unreadable.push_back(state.error());
      continue;
    }
    const std::string id = file.substr(0, file.size() - std::string_view(kManifestSuffix).size());
    std::string image =
        state.value().shares_pages ? SharedStatePaths(directory, id).pages() : lost_image_path(directory, id);
    out.entries.push_back({std::move(state).value(), std::move(image)});
  }
  return {};
}

Result<LostStates> list_lost_states(FileSystem& files, const std::string& data_dir) {
  LostStates out;
  const std::string meta_dir = data_dir + "/meta";
  const Result<std::vector<std::string>> databases = files.list(meta_dir);
  if (!databases.ok() && databases.error().code() == ErrorCode::kNotFound) {
    return Error(ErrorCode::kNotFound, TRY(files.exists(data_dir))
                                           ? data_dir + " is no node's data directory: it has no directory 'meta'"
                                           : "there is no data directory " + data_dir);
  }
  for (const std::string& folder : TRY(meta_folders(files, data_dir)))
    TRY(read_manifests(files, folder + "/lost", out));
  std::stable_sort(out.entries.begin(), out.entries.end(), [](const auto& a, const auto& b) {
    if (a.state.database != b.state.database) return a.state.database < b.state.database;
    return a.state.kept_wall_ms < b.state.kept_wall_ms;
  });
  return out;
}

}  // namespace litefs
