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

constexpr int kFileLinesMax = 800;
constexpr int kFunctionLinesMax = 70;
constexpr int kFewFieldsMax = 25;

// This list may only shrink: split a class before it gets here.
const std::set<std::string> kWithManyFields = {"DatabaseEnvironment", "DatabaseSender", "Node", "Options", "UvSocket"};

std::string joined(const std::set<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += word + " ";
  return text;
}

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

// `member` is one declaration in a class, without what stands in braces.
bool is_field(std::string member) {
  static const std::regex access("\\b(public|private|protected):");
  static const std::regex annotation("\\b(GUARDED_BY|ACQUIRED_(AFTER|BEFORE))\\([^()]*(\\([^()]*\\))?[^()]*\\)");
  static const std::regex no_member(
      "^\\s*(using|friend|enum|struct|class|static_assert|static constexpr|template <[^>]*>\\s*friend)\\b");
  // Regular expressions are slow without optimisation, so each is tried only where it can match.
  if (member.contains("c:") || member.contains("e:") || member.contains("d:"))
    member = std::regex_replace(member, access, " ");
  if (member.contains("GUARDED_BY") || member.contains("ACQUIRED_"))
    member = std::regex_replace(member, annotation, " ");
  if (std::all_of(member.begin(), member.end(), [](unsigned char c) { return std::isspace(c); })) return false;
  if (std::regex_search(member, no_member, std::regex_constants::match_continuous)) return false;
  // A function's type within a template's arguments is a field's.
  for (size_t begin; (begin = member.rfind('<')) != std::string::npos;) {
    const size_t end = member.find('>', begin);
    if (end == std::string::npos) break;
    member.erase(begin, end - begin + 1);
  }
  return member.find('(') == std::string::npos;
}

// Of the class whose body begins behind text[open], a brace.
int count_fields(const std::string& text, size_t open) {
  int fields = 0;
  std::string member;
  int depth = 0;
  for (size_t i = open + 1; i < text.size() && depth >= 0; ++i) {
    if (text[i] == '{') ++depth;
    if (text[i] == '}') --depth;
    if (depth == 0 && text[i] == '}') {
      // A function's body ends its declaration; behind an initialiser or a nested type comes a semicolon.
      const size_t next = text.find_first_not_of(" \n", i + 1);
      if (next != std::string::npos && text[next] != ';' && text[next] != ',' && text[next] != '{') {
        fields += is_field(member);
        member.clear();
      }
    } else if (depth == 0 && text[i] == ';') {
      fields += is_field(member);
      member.clear();
    } else if (depth == 0) {
      member += text[i];
    }
  }
  return fields;
}

// The number of fields of each class in a file.
std::map<std::string, int> fields_in(const SourceFile& file) {
  static const std::regex head("(class|struct) (\\w+::)*(\\w+)( final)?( : [^;{]*)? \\{");
  const std::string text = without_comments(file.text);
  std::map<std::string, int> found;
  for (size_t at = 0; (at = text.find_first_not_of(" \n", at)) != std::string::npos; at = text.find('\n', at)) {
    std::cmatch match;
    if (text.compare(at, 5, "class") != 0 && text.compare(at, 6, "struct") != 0) continue;
    if (!std::regex_search(&text[at], text.data() + text.size(), match, head, std::regex_constants::match_continuous))
      continue;
    int& most = found[match[3].str()];
    most = std::max(most, count_fields(text, at + static_cast<size_t>(match.length()) - 1));
  }
  return found;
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

TEST_CASE("only the listed classes have over 25 fields") {
  std::set<std::string> with_many_fields;
  for (const SourceFile& file : source_files()) {
    for (const auto& [name, fields] : fields_in(file)) {
      if (fields > kFewFieldsMax) with_many_fields.insert(name);
    }
  }
  CHECK(joined(with_many_fields) == joined(kWithManyFields));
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

TEST_CASE("what is too large is found") {
  auto repeated = [](const std::string& text, int times) {
    std::string all;
    for (int i = 0; i < times; ++i) all += text;
    return all;
  };
  const std::string function = "  Status f(int a) REQUIRES(mutex_) { return g({a}); }\n  int g();\n";
  const std::string field =
      "  std::function<void(int)> f_ GUARDED_BY(mutex_);\n  std::atomic<bool> b_{false};  // why (1)\n";
  const std::string wide = "class X final : public Y {\n public:\n" + repeated(function, 16) +
                           " private:\n  struct Z {\n    int a, b;\n  };\n" + repeated(field, 12) + "};\n";
  CHECK(fields_in({"x.h", wide})["X"] == 24);
  CHECK(joined(classes_defined_in(
            {"x.cc", "X::X() {}\nStatus Y::Z::f() { return W::g(); }\nint h() { return V::g(); }\n"})) ==
        "X:: Y::Z:: ");
  CHECK(long_functions({"x.cc", "int f() {\n" + repeated("  g();\n", 68) + "}\n"}) == "");
  CHECK(long_functions({"x.cc", "int f() {\n" + repeated("  g();\n", 69) + "}\n"}) != "");
}

}  // namespace
}  // namespace litefs
