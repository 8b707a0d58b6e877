// Nothing in the library and its front ends is too large to be read at once (docs/internals/style.md, "Files and names"
// and "Classes"). The parser here knows C++ only as far as clang-format leaves it.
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

constexpr int kFolderFilesMax = 35;
constexpr int kFileLinesMax = 800;
constexpr int kFunctionLinesMax = 70;
constexpr int kFunctionsMax = 30;
constexpr int kFieldsMax = 25;

struct SourceFile {
  std::string path;  // from the top of the tree
  std::string text;
};

std::vector<SourceFile> source_files(const std::vector<std::string>& directories = {"lib", "fuse", "vfs"}) {
  const fs::path top = LITEFS_SOURCE_DIR;
  std::vector<SourceFile> found;
  for (const std::string& directory : directories) {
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

struct Width {
  int functions = 0;
  int fields = 0;
};

// Of one member's declaration, without what stands in braces.
void count_member(std::string member, Width& width) {
  member = std::regex_replace(member, std::regex("\\b(public|private|protected):"), " ");
  member = std::regex_replace(
      member, std::regex("\\b(GUARDED_BY|ACQUIRED_(AFTER|BEFORE))\\([^()]*(\\([^()]*\\))?[^()]*\\)"), " ");
  if (std::all_of(member.begin(), member.end(), [](unsigned char c) { return std::isspace(c); })) return;
  if (std::regex_search(
          member,
          std::regex(
              "^\\s*(using|friend|enum|struct|class|static_assert|static constexpr|template <[^>]*>\\s*friend)\\b")))
    return;
  if (member.find("= delete") != std::string::npos) return;
  // A function's type within a template's arguments is a field's.
  for (size_t begin; (begin = member.rfind('<')) != std::string::npos;) {
    const size_t end = member.find('>', begin);
    if (end == std::string::npos) break;
    member.erase(begin, end - begin + 1);
  }
  (member.find('(') != std::string::npos ? width.functions : width.fields) += 1;
}

// Of the class whose body begins behind text[open], a brace.
Width width_of(const std::string& text, size_t open) {
  Width width;
  std::string member;
  int depth = 0;
  for (size_t i = open + 1; i < text.size() && depth >= 0; ++i) {
    if (text[i] == '{') ++depth;
    if (text[i] == '}') --depth;
    if (depth == 0 && text[i] == '}') {
      // A function's body ends its declaration; behind an initialiser or a nested type comes a semicolon.
      const size_t next = text.find_first_not_of(" \n", i + 1);
      if (next != std::string::npos && text[next] != ';' && text[next] != ',' && text[next] != '{') {
        count_member(member, width);
        member.clear();
      }
    } else if (depth == 0 && text[i] == ';') {
      count_member(member, width);
      member.clear();
    } else if (depth == 0) {
      member += text[i];
    }
  }
  return width;
}

// The comment right above a position.
std::string comment_above(const std::string& text, size_t at) {
  const std::vector<std::string> lines = lines_of(text.substr(0, at));
  std::string comment;
  for (size_t i = lines.size(); i-- > 0 && lines[i].find_first_not_of(' ') != std::string::npos;) {
    const size_t begin = lines[i].find_first_not_of(' ');
    if (lines[i].compare(begin, 2, "//") != 0) break;
    comment = lines[i].substr(begin + 2) + " " + comment;
  }
  return comment;
}

// What is wrong with the classes of a file; empty: nothing.
std::string wide_classes(const SourceFile& file) {
  static const std::regex head("(^|\n) *(class|struct) (\\w+::)*(\\w+)( final)?( : [^;{]*)? \\{");
  const std::string text = without_comments(file.text);
  std::string found;
  for (std::sregex_iterator it(text.begin(), text.end(), head), end; it != end; ++it) {
    const size_t begin = static_cast<size_t>(it->position()) + (*it)[1].length();
    const Width width = width_of(text, static_cast<size_t>(it->position() + it->length()) - 1);
    const std::string why = comment_above(file.text, begin);
    const bool functions = width.functions > kFunctionsMax && why.find("30 functions") == std::string::npos;
    const bool fields = width.fields > kFieldsMax && why.find("25 fields") == std::string::npos;
    if (!functions && !fields) continue;
    found += file.path + ": " + (*it)[4].str() + " has " + std::to_string(width.functions) + " functions and " +
             std::to_string(width.fields) + " fields, and the comment above it does not say why it has over " +
             (functions ? "30 functions" : "25 fields") + "\n";
  }
  return found;
}

// Functions begin and end at a line's beginning, but for short ones within a class.
std::string long_functions(const SourceFile& file) {
  static const std::regex other(
      "^(namespace|class|struct|enum|union|extern|constexpr|const|static const|inline const)\\b.*");
  const std::vector<std::string> lines = lines_of(file.text);
  std::string found;
  size_t begin = 0;  // of the present paragraph at depth 0
  for (size_t i = 0; i < lines.size(); ++i) {
    const bool starts = !lines[i].empty() && std::isalpha(static_cast<unsigned char>(lines[i][0]));
    if (starts && (i == 0 || lines[i - 1].empty() || lines[i - 1][0] == '/' || lines[i - 1][0] == '}')) begin = i;
    if (lines[i] != "}" || std::regex_match(lines[begin], other)) continue;
    if (i - begin + 1 > kFunctionLinesMax) {
      found +=
          file.path + ":" + std::to_string(begin + 1) + ": a function of " + std::to_string(i - begin + 1) + " lines\n";
    }
  }
  return found;
}

TEST_CASE("no folder has over 35 source files") {
  std::map<std::string, int> files_in;
  for (const SourceFile& file : source_files({"lib", "fuse", "vfs", "tests"})) {
    ++files_in[fs::path(file.path).parent_path().string()];
  }
  CHECK(files_in.size() > 20);
  for (const auto& [folder, files] : files_in) {
    if (files > kFolderFilesMax) FAIL_CHECK(folder << " has " << files << " source files");
  }
}

TEST_CASE("no file has over 800 lines") {
  const std::vector<SourceFile> files = source_files({"lib", "fuse", "vfs", "tests"});
  CHECK(files.size() > 100);
  for (const SourceFile& file : files) {
    const auto lines = std::count(file.text.begin(), file.text.end(), '\n');
    if (lines > kFileLinesMax) FAIL_CHECK(file.path << " has " << lines << " lines");
  }
}

TEST_CASE("no function has over 70 lines") {
  for (const SourceFile& file : source_files()) CHECK(long_functions(file) == "");
}

TEST_CASE("a class with over 30 functions or 25 fields says why") {
  for (const SourceFile& file : source_files()) CHECK(wide_classes(file) == "");
}

TEST_CASE("what is too large is found") {
  auto repeated = [](const std::string& text, int times) {
    std::string all;
    for (int i = 0; i < times; ++i) all += text;
    return all;
  };
  const std::string function = "  Status f(int a) REQUIRES(mutex_) { return g({a}); }\n  int g();\n";
  const std::string field =
      "  std::function<void(int)> f_ GUARDED_BY(mutex_);\n  std::atomic<bool> b_{false};  // why (1)\n";
  auto text = [&](const std::string& comment, int functions, int fields) {
    return SourceFile{"x.h", comment + "class X final : public Y {\n public:\n" + repeated(function, functions) +
                                 " private:\n  struct Z {\n    int a, b;\n  };\n" + repeated(field, fields) + "};\n"};
  };
  CHECK(wide_classes(text("", 15, 12)) == "");
  CHECK(wide_classes(text("", 16, 12)).find("X has 32 functions and 24 fields") != std::string::npos);
  CHECK(wide_classes(text("", 15, 13)).find("over 25 fields") != std::string::npos);
  CHECK(wide_classes(text("// It has over 30 functions, as it is a test.\n", 16, 12)) == "");
  CHECK(long_functions({"x.cc", "int f() {\n" + repeated("  g();\n", 68) + "}\n"}) == "");
  CHECK(long_functions({"x.cc", "int f() {\n" + repeated("  g();\n", 69) + "}\n"}) != "");
}

}  // namespace
}  // namespace litefs
