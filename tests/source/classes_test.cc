// A class is defined in one source file (docs/internals/style.md, "Classes").
// The parser here knows C++ only as far as clang-format leaves it.
#include <algorithm>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <vector>

#include "test.h"

namespace litefs {
namespace {

namespace fs = std::filesystem;

std::string joined(const std::set<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += word + " ";
  return text;
}

struct SourceFile {
  std::string path;  // from the top of the tree
  std::string text;
};

std::vector<SourceFile> source_files() {
  const fs::path top = LITEFS_SOURCE_DIR;
  std::vector<SourceFile> found;
  for (const char* directory : {"lib", "fuse", "vfs"}) {
    for (const fs::directory_entry& entry : fs::recursive_directory_iterator(top / directory)) {
      const std::string extension = entry.path().extension().string();
      const std::string path = fs::relative(entry.path(), top).string();
      if (extension != ".h" && extension != ".cc") continue;
      std::ostringstream text;
      text << std::ifstream(entry.path()).rdbuf();
      found.push_back({path, text.str()});
    }
  }
  return found;
}

std::vector<std::string> lines_of(const std::string& text) {
  std::istringstream in(text);
  std::vector<std::string> lines;
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

// The same text with blanks for comments and for what stands in quotes.
std::string without_comments(std::string text) {
  for (size_t i = 0; i < text.size(); ++i) {
    size_t end = i;
    if (text.compare(i, 2, "//") == 0) end = text.find('\n', i);
    if (text.compare(i, 2, "/*") == 0) end = text.find("*/", i) + 2;
    const bool digits = text[i] == '\'' && i > 0 && std::isxdigit(static_cast<unsigned char>(text[i - 1]));
    if ((text[i] == '"' || text[i] == '\'') && !digits) {
      for (end = i + 1; end < text.size() && text[end] != text[i]; ++end) end += text[end] == '\\';
      ++end;
    }
    for (end = std::min(end, text.size()); i < end; ++i) text[i] = text[i] == '\n' ? '\n' : ' ';
  }
  return text;
}

// The classes whose functions a file defines outside their bodies. A definition begins at a line's beginning.
std::set<std::string> classes_defined_in(const SourceFile& file) {
  static const std::regex definition("(?:^|[ &*])((?:[A-Z]\\w*::)+)~?\\w+\\(");
  // The namespace of the protocol's frames repeats some names.
  const std::string scope = file.text.find("wire {\n") != std::string::npos ? "wire::" : "";
  std::set<std::string> found;
  for (const std::string& line : lines_of(without_comments(file.text))) {
    const bool starts = !line.empty() && std::isalpha(static_cast<unsigned char>(line[0]));
    const std::string head = line.substr(0, line.find_first_of("={"));
    std::smatch match;
    if (starts && std::regex_search(head, match, definition)) found.insert(scope + match[1].str());
  }
  return found;
}

TEST_CASE("a class is defined in one source file") {
  std::map<std::string, std::set<std::string>> files_of;
  for (const SourceFile& file : source_files()) {
    if (!file.path.ends_with(".cc")) continue;
    for (const std::string& name : classes_defined_in(file)) files_of[name].insert(file.path);
  }
  CHECK(files_of.size() > 100);
  for (const auto& [name, files] : files_of) {
    if (files.size() > 1) FAIL_CHECK(name << " is spread over " << joined(files));
  }
}

TEST_CASE("the definitions of a class are found") {
  CHECK(joined(classes_defined_in(
            {"x.cc", "X::X() {}\nStatus Y::Z::f() { return W::g(); }\nint h() { return V::g(); }\n"})) ==
        "X:: Y::Z:: ");
}

}  // namespace
}  // namespace litefs
