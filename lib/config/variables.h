// Replaces the variables of a file. A variable's value is text, unless it is a whole list or map.
//
// A list, a map or some of their entries go into the file before it is read as YAML, if the variable stands where YAML
// can have them. Any other value that YAML might misread is *set aside*: a word that YAML leaves alone takes its place,
// and put_values_back() replaces that word in the tree.
//
// Only YAML can tell whether a variable stands in a comment, and under which key. So one that is worth an error or a
// warning is *held back*: it becomes such a word too, and is replaced when its value is read, if ever.
// Thread rule: pure functions, any thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "config/values.h"
#include "config/yaml_tree.h"

namespace litefs {

struct ExpandedFile {
  std::string text;               // ends soon after kYamlBytesMax
  std::vector<int> source_lines;  // for each of its lines, the file's line that it came from
  std::set<int> emptied_lines;    // of the file, where a variable has left nothing
  std::vector<std::string> set_aside;
  // Lines of the file, each with the error of a variable that cannot be in a comment.
  std::vector<std::pair<int, std::string>> failures;
};

// With an empty `lookup` every variable is held back.
ExpandedFile expand_file(const std::string& text, const VariableLookup& lookup);

// Replaces the words for the values that were set aside, in the tree that was read from `file.text`.
void put_values_back(const ExpandedFile& file, YamlNode& root);

// Replaces what was held back in `text` by what `replace` makes of it as it was written: "${NAME}".
Result<std::string> replace_held(const std::string& text,
                                 const std::function<Result<std::string>(const std::string& written)>& replace);

// `text` with what was held back as it was written.
std::string as_written(const std::string& text);

}  // namespace litefs
