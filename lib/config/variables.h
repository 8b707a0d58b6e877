// Replaces the variables of a file before it is read as YAML, so that a variable may hold a list or whole keys.
//
// Only YAML can tell whether a variable stands in a comment, and under which key. So one that is worth an error or a
// warning, or stands behind a '#', is *held back*: it becomes a word that YAML leaves alone, and is replaced when its
// value is read, if ever. Thread rule: pure functions, any thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "config/values.h"

namespace litefs {

struct ExpandedFile {
  std::string text;               // ends soon after kYamlBytesMax
  std::vector<int> source_lines;  // for each of its lines, the file's line that it came from
  std::set<int> emptied_lines;    // of the file, where a variable has left nothing
  // Lines of the file, each with the error of a variable that cannot be in a comment.
  std::vector<std::pair<int, std::string>> failures;
};

// With an empty `lookup` every variable is held back.
ExpandedFile expand_file(const std::string& text, const VariableLookup& lookup);

// Replaces what was held back in `text` by what `replace` makes of it as it was written: "${NAME}".
Result<std::string> replace_held(const std::string& text,
                                 const std::function<Result<std::string>(const std::string& written)>& replace);

// `text` with what was held back as it was written.
std::string as_written(const std::string& text);

}  // namespace litefs
