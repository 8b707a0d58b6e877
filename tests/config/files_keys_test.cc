#include <string>
#include <utility>
#include <vector>

#include "config/options.h"
#include "test.h"

namespace litefs {
namespace {

Result<Options> options_with_files(const std::string& text) {
  return parse_options(text, "litefs.yml", {.variable = {}, .hostname = "machine", .working_directory = "/home"});
}

TEST_CASE("exclusions are relative to each directory, and the node's own files are among them") {
  const Result<Options> options = options_with_files(
      "files: {dir: [/app, keys], exclude: [log/, /app/tmp], max-size: 2MB}\n"
      "data: {dir: /app/node}\nbackup: {url: 'file:///app/store'}");
  REQUIRE(options.ok());
  const FilesOptions& files = options.value().program.files;
  REQUIRE(files.directories.size() == 2);
  CHECK(files.directories[0].excluded == std::vector<std::string>{"log", "tmp"});
  CHECK(files.directories[0].own == std::vector<std::string>{"node", "store"});
  CHECK(files.directories[1].path == "/home/keys");
  CHECK(files.directories[1].excluded == std::vector<std::string>{"log"});
  CHECK(files.bytes_max == 2 << 20);
}

TEST_CASE("databases among the files are found by use, unless they are named") {
  const Result<Options> found = options_with_files("files: {dir: /app, exclude: [cache]}\nserve: {dir: /app}");
  REQUIRE(found.ok());
  const FileChoice& choice = found.value().program.serve.choice;
  const auto has_journal = [](const std::string& name) { return name.ends_with("a.db-journal"); };
  CHECK(choice.adopts("a.db", has_journal));
  CHECK(choice.adopts(kArchiveName, has_journal));
  CHECK_FALSE(choice.adopts("b.db", has_journal));
  CHECK_FALSE(choice.adopts("cache/a.db", has_journal));
  const Result<Options> named = options_with_files("files: {dir: /app}\nserve: {databases: [/app/b.db]}");
  REQUIRE(named.ok());
  CHECK(named.value().program.serve.choice.adopts("b.db", has_journal));
  CHECK(named.value().program.serve.choice.takes(kArchiveName));
  CHECK_FALSE(named.value().program.serve.choice.adopts("a.db", has_journal));
}

TEST_CASE("keys of the files that cannot hold are refused") {
  const std::pair<const char*, const char*> cases[] = {
      {"files: {dir: /}", "root directory"},
      {"files: {dir: [/a, /a/b]}", "one lies in the other"},
      {"files: {dir: [/a, /b/x, /c/x]}", "end in the same name"},
      {"files: {dir: /var/lib/litefs/up}", "lies in data.dir"},
      {"files: {dir: /litefs/up}", "lies in fuse.dir"},
      {"files: {dir: /a, exclude: [../b]}", "does not lie in files.dir"},
      {"files: {exclude: [b]}", "files.dir: is missing"},
  };
  for (const auto& [text, part] : cases) {
    const Result<Options> options = options_with_files(text);
    REQUIRE_FALSE(options.ok());
    const std::string message = options.error().message();
    CHECK_MESSAGE(message.contains(part), message);
  }
}

}  // namespace
}  // namespace litefs
