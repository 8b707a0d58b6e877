// The table of the data directory (lib/env/data_entries.h) is complete, and kept copies have one owner.
#include "env/data_entries.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "test.h"

namespace litefs {
namespace {

struct ProductLine {
  std::string file;
  std::string code;
};

// The lines of the product that have one of these texts, without those that are comments.
std::vector<ProductLine> product_lines_with(const std::vector<std::string>& texts) {
  const std::filesystem::path top = LITEFS_SOURCE_DIR;
  std::vector<ProductLine> lines;
  for (const char* directory : {"lib", "fuse", "vfs"}) {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(top / directory)) {
      if (entry.path().extension() != ".cc" && entry.path().extension() != ".h") continue;
      std::ifstream in(entry.path());
      for (std::string line; std::getline(in, line);) {
        const auto has = [&](const std::string& text) { return line.find(text) < line.find("// "); };
        if (std::ranges::any_of(texts, has)) lines.push_back({entry.path().lexically_relative(top), line});
      }
    }
  }
  return lines;
}

// The files that append each name to a data directory's path, as a literal or as a constant.
std::multimap<std::string, std::string> users_of_data_entries() {
  const std::regex definition(R"re((k\w+)(?:\[\])? = "/?([\w.-]+))re");
  const std::regex use(R"re((?:sockets_dir\([\w.()]+|data_dir(?:_|\(\))?) \+ (?:"/([\w.-]+)|(?:"/" \+ )?(k\w+)))re");
  std::map<std::string, std::string> constants;
  for (const ProductLine& line : product_lines_with({"char* k", "char k", "string_view k"})) {
    if (std::smatch match; std::regex_search(line.code, match, definition)) constants[match[1]] = match[2];
  }
  std::multimap<std::string, std::string> users;
  for (const ProductLine& line : product_lines_with({"data_dir"})) {
    for (std::sregex_iterator at(line.code.begin(), line.code.end(), use), end; at != end; ++at)
      users.emplace((*at)[1].matched ? at->str(1) : constants[at->str(2)], line.file);
  }
  return users;
}

TEST_CASE("each entry of the data directory has one row, and an owner") {
  for (const DataEntry& entry : kDataEntries) {
    INFO(std::string(entry.name));
    CHECK(find_data_entry(entry.name) == &entry);
    CHECK(std::filesystem::exists(std::filesystem::path(LITEFS_SOURCE_DIR) / entry.owner));
  }
}

TEST_CASE("the product uses only entries of the table, and reaches kept copies through their owners") {
  // The directory itself, LiteFS's databases, and the VFS's names for past states, which are on no disk.
  const std::set<std::string> no_entries = {".", "dbs", "at"};
  const std::multimap<std::string, std::string> users = users_of_data_entries();
  CHECK(users.count("meta") > 0);
  CHECK(users.count("api.sock") > 0);
  for (const auto& use : users) {
    INFO(use.second, " uses DATA/", use.first);
    const DataEntry* const entry = find_data_entry(use.first);
    CHECK((entry != nullptr || no_entries.contains(use.first)));
    if (!entry || entry->kind != DataEntry::kKeptCopies || use.second.starts_with("lib/db/kept/")) continue;
    CHECK(std::filesystem::path(use.second).replace_extension(".h").string() == entry->owner);
  }
}

TEST_CASE("a whole tree is removed only as a kept copy, or by the module that has made it") {
  const std::vector<std::string> may_remove = {"lib/env/directory_tree.",
                                               "lib/db/kept/",
                                               "lib/backup/bootstrap/staging.cc",
                                               "lib/tools/backup/scratch_folder.cc",
                                               "lib/operations/client/temporary_directory.h",
                                               "lib/tools/daemon/archive_place.cc",
                                               "lib/tools/daemon/chosen_directory.cc",
                                               "lib/migrate/migrate_to_litefs.cc"};
  const std::vector<ProductLine> lines =
      product_lines_with({"filesystem::remove_all(", "fs::remove_all(", "remove_tree("});
  CHECK_FALSE(lines.empty());
  for (const ProductLine& line : lines) {
    INFO(line.file, ": ", line.code);
    CHECK(std::ranges::any_of(may_remove, [&](const std::string& prefix) { return line.file.starts_with(prefix); }));
  }
}

}  // namespace
}  // namespace litefs
