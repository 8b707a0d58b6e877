// The documents of the tree. Whatever sources cite and documents link to or name exists, every page can be reached from
// the README, tables are well formed, and the tables of configuration keys have the program's keys.
#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include <fstream>
#include <set>
#include <sstream>
#include <vector>

#include "config/report.h"
#include "test.h"

namespace litefs {
namespace {

namespace fs = std::filesystem;

const fs::path kTop = LITEFS_SOURCE_DIR;
constexpr std::array kTopFolders = {".ci", "docs", "examples", "fuse", "lib", "tests", "vfs"};

std::string text_of(const fs::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

// All files of ours, without what a build or a package manager has put beside them.
std::vector<fs::path> files_of_tree() {
  std::vector<fs::path> found;
  for (const fs::directory_entry& entry : fs::directory_iterator(kTop)) {
    if (entry.is_regular_file()) found.push_back(entry.path());
  }
  for (const char* directory : kTopFolders) {
    for (fs::recursive_directory_iterator it(kTop / directory), end; it != end; ++it) {
      const std::string name = it->path().filename().string();
      if (it->is_directory() && (name == "node_modules" || name == "__pycache__")) it.disable_recursion_pending();
      if (it->is_regular_file()) found.push_back(it->path());
    }
  }
  return found;
}

// The text with each comment that goes over several lines in one.
std::string in_one_line(const std::string& text) {
  std::istringstream lines(text);
  std::string joined, line;
  while (std::getline(lines, line)) {
    joined += line.substr(std::min(line.find_first_not_of(" \t/*#"), line.size())) + " ";
  }
  return joined;
}

struct Citation {
  std::string document;  // as it is written
  std::string section;   // its number; empty: the whole document
};

// As "docs/internals/architecture.md", "docs/internals/architecture.md section 5" or "docs/internals/architecture.md
// sections 2 and 4".
std::vector<Citation> citations_in(const std::string& source) {
  const std::string text = in_one_line(source), extension = ".md";
  std::vector<Citation> found;
  for (size_t at = text.find(extension); at != std::string::npos; at = text.find(extension, at + 1)) {
    auto in_path = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) || std::strchr("_-./", c); };
    size_t begin = at;
    while (begin > 0 && in_path(text[begin - 1])) --begin;
    const size_t end = at + extension.size();
    if (begin == at || (end < text.size() && std::isalnum(static_cast<unsigned char>(text[end])))) continue;
    const std::string document = text.substr(begin, end - begin);
    std::istringstream words(text.substr(end, 40));
    std::string word, number;
    words >> word >> number;
    if (word != "section" && word != "sections") {
      found.push_back({document, ""});
      continue;
    }
    do {
      found.push_back({document, number.substr(0, number.find_first_not_of("0123456789"))});
    } while (words >> word && word == "and" && words >> number && std::isdigit(static_cast<unsigned char>(number[0])));
  }
  return found;
}

std::vector<std::string> headings_of(const std::string& document) {
  std::istringstream lines(document);
  std::vector<std::string> headings;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with('#')) headings.push_back(line.substr(line.find_first_not_of("# ")));
  }
  return headings;
}

// Of what a citation names; empty: nothing.
std::string what_is_missing(const Citation& citation) {
  if (!fs::is_regular_file(kTop / citation.document)) return "is not in the tree (its path begins at the top)";
  if (citation.section.empty()) return "";
  for (const std::string& heading : headings_of(text_of(kTop / citation.document))) {
    if (heading.starts_with(citation.section + ". ")) return "";
  }
  return "has no section " + citation.section;
}

// What a link to a heading is called on GitHub.
std::string anchor_of(const std::string& heading) {
  std::string anchor;
  for (char c : heading) {
    const unsigned char byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) || c == '-' || c == '_') anchor += static_cast<char>(std::tolower(byte));
    if (c == ' ') anchor += '-';
  }
  return anchor;
}

// Where links in a document lead, but for those into the net.
std::vector<std::string> links_in(const std::string& document) {
  std::vector<std::string> links;
  for (size_t at = document.find("]("); at != std::string::npos; at = document.find("](", at + 1)) {
    const std::string link = document.substr(at + 2, document.find(')', at) - at - 2);
    const bool is_lambda = at > 0 && (document[at - 1] == '[' || document[at - 1] == '&');
    if (!link.starts_with("http") && !is_lambda) links.push_back(link);
  }
  return links;
}

bool leads_somewhere(const fs::path& document, const std::string& link) {
  const std::string file = link.substr(0, link.find('#'));
  const fs::path target = file.empty() ? document : document.parent_path() / file;
  if (!fs::exists(target)) return false;
  if (link.find('#') == std::string::npos) return true;
  const std::vector<std::string> headings = headings_of(text_of(target));
  return std::any_of(headings.begin(), headings.end(),
                     [&](const std::string& heading) { return anchor_of(heading) == link.substr(link.find('#') + 1); });
}

// The lines of a document without their indentation. Lines of code blocks are empty.
std::vector<std::string> prose_lines(const std::string& document) {
  constexpr size_t kCodeIndent = 4;
  std::istringstream lines(document);
  std::vector<std::string> prose;
  bool fenced = false;
  for (std::string line; std::getline(lines, line);) {
    const size_t indent = std::min(line.find_first_not_of(' '), line.size());
    line.erase(0, indent);
    const bool is_fence = line.starts_with("```");
    if (is_fence) fenced = !fenced;
    prose.push_back(is_fence || fenced || indent >= kCodeIndent ? "" : line);
  }
  return prose;
}

// A bar divides cells even between backticks, unless it is escaped.
size_t cells_in(const std::string& row) {
  size_t cells = 0;
  for (size_t i = 1; i < row.size(); ++i) {
    if ((row[i] == '|' && row[i - 1] != '\\') || i + 1 == row.size()) ++cells;
  }
  return cells;
}

// Each fault as "LINE: what\n"; empty if there is none.
std::string table_faults(const std::string& document) {
  const std::vector<std::string> lines = prose_lines(document);
  const auto is_delimiter = [&](size_t i) {
    return i < lines.size() && lines[i].starts_with('|') && lines[i].find('-') != std::string::npos &&
           lines[i].find_first_not_of("|-: ") == std::string::npos;
  };
  std::string faults;
  size_t columns = 0;  // 0 outside a table
  for (size_t i = 0; i < lines.size(); ++i) {
    const auto report = [&](const char* what) { faults += std::to_string(i + 1) + ": " + what + "\n"; };
    if (!lines[i].starts_with('|')) {
      if (columns != 0 && !lines[i].empty()) report("text directly below a table becomes a row");
      columns = 0;
    } else if (columns != 0) {
      if (cells_in(lines[i]) != columns) report("the row has the wrong number of cells");
    } else if (is_delimiter(i + 1)) {
      columns = cells_in(lines[i]);
    } else {
      report("the row is cut off from its table");
    }
  }
  return faults;
}

// The documents that links lead to from `start`, directly or through other documents, and `start` itself.
std::set<fs::path> reachable_from(const fs::path& start) {
  std::set<fs::path> reached;
  for (std::vector<fs::path> pending = {start}; !pending.empty();) {
    const fs::path document = pending.back().lexically_normal();
    pending.pop_back();
    if (document.extension() != ".md" || !reached.insert(document).second) continue;
    for (const std::string& link : links_in(text_of(document))) {
      pending.push_back(document.parent_path() / link.substr(0, link.find('#')));
    }
  }
  return reached;
}

bool begins_at_top(const std::string& path) {
  return std::any_of(kTopFolders.begin(), kTopFolders.end(),
                     [&](const char* folder) { return path.starts_with(std::string(folder) + "/"); });
}

// What a document has in backticks that is a path from the top of the tree, or the name of a C++ file.
std::vector<std::string> source_paths_in(const std::string& document) {
  std::string text;
  for (const std::string& line : prose_lines(document)) text += line + " ";
  std::istringstream pieces(text);
  std::vector<std::string> paths;
  for (std::string outside, code; std::getline(pieces, outside, '`') && std::getline(pieces, code, '`');) {
    if (code.find_first_of(" *<") != std::string::npos) continue;
    const fs::path extension = fs::path(code).extension();
    if (begins_at_top(code) || extension == ".h" || extension == ".hpp" || extension == ".cc") paths.push_back(code);
  }
  return paths;
}

// A path that does not begin at the top may be the end of any file's path.
bool is_in_tree(const std::string& path, const std::vector<fs::path>& files) {
  if (begins_at_top(path)) return fs::exists(kTop / path);
  const std::string end = "/" + path;
  return std::any_of(files.begin(), files.end(), [&](const fs::path& file) { return file.string().ends_with(end); });
}

std::string in_words(const std::set<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += word + " ";
  return text;
}

TEST_CASE("every document that a source cites is there, with its section") {
  size_t seen = 0;
  for (const fs::path& path : files_of_tree()) {
    if (path.extension() == ".md") continue;
    for (const Citation& citation : citations_in(text_of(path))) {
      ++seen;
      const std::string why = what_is_missing(citation);
      if (!why.empty()) FAIL_CHECK(fs::relative(path, kTop).string() << ": " << citation.document << " " << why);
    }
  }
  // The walk itself works.
  CHECK(seen > 20);
}

TEST_CASE("every link in a document leads somewhere") {
  size_t seen = 0;
  for (const fs::path& path : files_of_tree()) {
    if (path.extension() != ".md") continue;
    for (const std::string& link : links_in(text_of(path))) {
      ++seen;
      if (!leads_somewhere(path, link)) FAIL_CHECK(fs::relative(path, kTop).string() << ": no " << link);
    }
  }
  CHECK(seen > 20);
}

TEST_CASE("every page can be reached from the README") {
  const std::set<fs::path> reached = reachable_from(kTop / "README.md");
  size_t seen = 0;
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(kTop / "docs")) {
    if (entry.path().extension() != ".md") continue;
    ++seen;
    if (!reached.contains(entry.path().lexically_normal())) FAIL_CHECK("no link leads to " << entry.path().string());
  }
  CHECK(seen > 10);
}

TEST_CASE("every table row belongs to a table and has its number of cells") {
  for (const fs::path& path : files_of_tree()) {
    if (path.extension() != ".md") continue;
    const std::string faults = table_faults(text_of(path));
    if (!faults.empty()) FAIL_CHECK(fs::relative(path, kTop).string() << ":" << faults);
  }
}

TEST_CASE("every source path that a document names exists") {
  const std::vector<fs::path> files = files_of_tree();
  size_t seen = 0;
  for (const fs::path& path : files) {
    if (path.extension() != ".md") continue;
    for (const std::string& named : source_paths_in(text_of(path))) {
      ++seen;
      if (!is_in_tree(named, files)) FAIL_CHECK(fs::relative(path, kTop).string() << ": no " << named);
    }
  }
  CHECK(seen > 50);
}

TEST_CASE("a broken table is found") {
  const std::string table = "| a | b |\n|---|---|\n| `x \\| y` | |\n";
  CHECK(table_faults(table + "\nText.\n\n    | code\n\n```\n| code\n```\n" + table) == "");
  CHECK(table_faults(table + "\nText.\n| 1 | 2 |\n") == "6: the row is cut off from its table\n");
  CHECK(table_faults(table + "| 1 |\n") == "4: the row has the wrong number of cells\n");
  CHECK(table_faults(table + "| `x | y` | 2 |\n") == "4: the row has the wrong number of cells\n");
  CHECK(table_faults(table + "Text.\n") == "4: text directly below a table becomes a row\n");
}

TEST_CASE("a source path that does not exist is found") {
  const std::vector<std::string> named =
      source_paths_in("`lib/db` and `db/store.h`, not `data.dir/db`, `lib/*.h` or lib/x; `lib/gone`, `tore.h`.");
  REQUIRE(named.size() == 4);
  const std::vector<fs::path> files = files_of_tree();
  CHECK(is_in_tree(named[0], files));
  CHECK(is_in_tree(named[1], files));
  CHECK_FALSE(is_in_tree(named[2], files));
  CHECK_FALSE(is_in_tree(named[3], files));
}

TEST_CASE("the document of the configuration has exactly the program's keys") {
  std::set<std::string> told;
  std::istringstream lines(text_of(kTop / "docs/reference/configuration.md"));
  bool lists_keys = false;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("## ")) lists_keys = line.starts_with("## Keys");
    if (lists_keys && line.starts_with("| `")) told.insert(line.substr(3, line.find('`', 3) - 3));
  }
  const std::vector<std::string> known = configuration_keys();
  CHECK(in_words({known.begin(), known.end()}) == in_words(told));
}

TEST_CASE("a citation or a link that leads nowhere is found") {
  const std::string gone = std::string("lib/GONE") + ".md", there = std::string("docs/internals/architecture") + ".md";
  CHECK(citations_in("// See " + gone + ".").at(0).document == gone);
  CHECK(citations_in("  // (" + there + "\n  // section 12).").at(0).section == "12");
  CHECK(citations_in("// " + there + " sections 2 and 4 say so").at(1).section == "4");
  CHECK_FALSE(what_is_missing({gone, ""}).empty());
  CHECK_FALSE(what_is_missing({there, "99"}).empty());
  CHECK(what_is_missing({there, "5"}).empty());
  CHECK(leads_somewhere(kTop / "README.md", "docs/internals/style.md#tests"));
  CHECK_FALSE(leads_somewhere(kTop / "README.md", "docs/internals/style.md#no-such-heading"));
  CHECK_FALSE(leads_somewhere(kTop / there, "#no-such-heading"));
}

}  // namespace
}  // namespace litefs
