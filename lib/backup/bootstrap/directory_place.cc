#include "backup/bootstrap/directory_place.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <system_error>
#include <vector>

#include "changelog/page_codec.h"
#include "env/birth_time.h"

namespace litefs {
namespace {

constexpr const char* kPlaceFileName = "/place";
constexpr size_t kPlaceFileBytesMax = 64U << 10U;

std::vector<std::string> place_lines(const NodeEnvironment& env, const std::string& data_dir) {
  std::error_code unknown;
  const std::filesystem::path real = std::filesystem::canonical(data_dir, unknown);
  std::vector<std::string> lines;
  for (std::filesystem::path path = real; !path.empty(); path = path == path.root_path() ? "" : path.parent_path()) {
    const Result<std::unique_ptr<File>> directory = env.files.open((path / ".").string(), OpenMode::kReadOnly);
    if (!directory.ok()) continue;
    const Result<FileInfo> info = directory.value()->info();
    const auto birth_ns = static_cast<uint64_t>(birth_time_ns(*directory.value()));
    if (!info.ok() || birth_ns == 0) continue;
    std::string text = real.string() + env.clock.boot_id();
    for (const uint64_t number : {info.value().device, info.value().inode, birth_ns}) text += hex16(number);
    lines.push_back(hex16(page_hash(0, as_bytes(text)).value) + "\n");
  }
  return lines;
}

std::string noted_place(FileSystem& files, const std::string& data_dir) {
  const Result<Bytes> bytes = files.read_all(data_dir + kPlaceFileName, kPlaceFileBytesMax);
  return bytes.ok() ? std::string(bytes.value().begin(), bytes.value().end()) : "";
}

}  // namespace

bool is_in_noted_place(const NodeEnvironment& environment, const std::string& data_dir) {
  const std::string noted = noted_place(environment.files, data_dir);
  return std::ranges::any_of(place_lines(environment, data_dir),
                             [&](const std::string& line) { return noted.contains(line); });
}

void note_place(const NodeEnvironment& environment, const std::string& data_dir) {
  std::string text;
  for (const std::string& line : place_lines(environment, data_dir)) text += line;
  if (text == noted_place(environment.files, data_dir)) return;
  static_cast<void>(environment.files.write_atomically(data_dir + kPlaceFileName, as_bytes(text)).ok());
}

}  // namespace litefs
