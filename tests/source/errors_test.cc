// Callers recognise an error by a value (lib/base/error_cause.h), so that rewording a message changes no behaviour.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>

#include "test.h"

namespace litefs {
namespace {

bool searches_message(const std::string& line) {
  bool searches = false;
  for (const char* search : {".find(", ".rfind(", ".starts_with(", ".ends_with(", " == \"", " != \""}) {
    searches = searches || line.contains(std::string("message()") + search);
  }
  return searches;
}

TEST_CASE("the product does not search the message of an error") {
  REQUIRE(searches_message("if (error.message().ends_with(kLater)) return;"));
  const std::filesystem::path top = LITEFS_SOURCE_DIR;
  for (const char* folder : {"lib", "fuse", "vfs"}) {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(top / folder)) {
      const std::string path = entry.path().lexically_relative(top).string();
      if (!path.ends_with(".cc") && !path.ends_with(".h")) continue;
      // It chooses advice by the TLS library's words, for which libcurl has no code.
      if (path == "lib/lease/coordinator/coordinator_link.cc") continue;
      std::ifstream in(entry.path());
      for (std::string line; std::getline(in, line);) {
        if (searches_message(line)) FAIL_CHECK(path << ": " << line << ": give the error a cause");
      }
    }
  }
}

// `new` allocates before it evaluates the arguments, and TRY returns from among them.
TEST_CASE("no argument of new has a TRY, which would leak the memory") {
  for (const char* folder : {"lib", "fuse", "vfs"}) {
    for (const auto& entry :
         std::filesystem::recursive_directory_iterator(std::string(LITEFS_SOURCE_DIR "/") + folder)) {
      if (entry.path().extension() != ".cc") continue;
      std::ifstream in(entry.path());
      for (std::string statement; std::getline(in, statement, ';');) {
        const size_t at = std::min(statement.find("(new "), statement.find("  new "));
        INFO(entry.path().string(), ": ", statement);
        CHECK(statement.find("TRY(", at) == std::string::npos);
      }
    }
  }
}

}  // namespace
}  // namespace litefs
