// The documents of the tree: what sources cite and documents link to is there, and the table of configuration keys has
// the program's keys.
#include <algorithm>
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
  for (const char* directory : {".ci", "docs", "examples", "fuse", "lib", "tests", "vfs"}) {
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
    if (!link.starts_with("http")) links.push_back(link);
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
