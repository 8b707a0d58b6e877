// The parts of lib/db that serve all front ends decide by a front end's properties (lib/db/state/sharing_traits.h), and
// never by which one it is.
#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>

#include "test.h"

namespace litefs {
namespace {

constexpr std::array<std::string_view, 5> kMayAsk = {
    "lib/db/database.cc",  // chooses the FileSharing
    "lib/db/lifecycle/plain_", "lib/db/plain/", "lib/db/state/database_environment.h", "lib/db/state/sharing_traits.h",
};

bool asks_for_front_end(std::string_view line) {
  const std::string_view code = line.substr(0, line.find("//"));
  const auto has = [&](std::string_view text) { return code.contains(text); };
  // `plain` is null with the other front ends, so it may be tested only to read a setting.
  return has(".front_end") || has("SharingTraits::") || (has(".plain") && !has(".plain->"));
}

TEST_CASE("the shared parts of a database do not ask for the front end") {
  REQUIRE(asks_for_front_end("  if (env_.plain) return {};"));
  REQUIRE(asks_for_front_end("  if (env_.sharing.front_end == SharingTraits::kMount) return {};"));
  const std::filesystem::path top = LITEFS_SOURCE_DIR;
  size_t files = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(top / "lib/db")) {
    const std::string path = entry.path().lexically_relative(top).string();
    const bool is_source = path.ends_with(".cc") || path.ends_with(".h");
    const auto allows = [&](std::string_view prefix) { return path.starts_with(prefix); };
    if (!is_source || std::any_of(kMayAsk.begin(), kMayAsk.end(), allows)) continue;
    ++files;
    std::ifstream in(entry.path());
    for (std::string line; std::getline(in, line);) {
      if (asks_for_front_end(line)) FAIL_CHECK(path << ": " << line << ": use a property of SharingTraits");
    }
  }
  CHECK(files > 100);
}

}  // namespace
}  // namespace litefs
