// A YAML document as a tree, with the line of each node, for messages that point at it.
//
// Only what a configuration file needs: mappings, lists and scalars. Aliases and merge keys are replaced by copies,
// which keep their lines. A second document that is not empty, nesting over kYamlDepthMax, and text or copies over
// kYamlBytesMax are errors. Scalars are kept as text; what they mean is the reader's business. Thread rule: values, any
// thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

namespace litefs {

inline constexpr size_t kYamlBytesMax = 1 << 20;
inline constexpr int kYamlDepthMax = 16;

struct YamlNode {
  enum class Kind { kNull, kScalar, kList, kMap };
  struct Entry;

  Kind kind = Kind::kNull;
  int line = 1;      // from 1
  std::string text;  // a scalar's
  char opener = 0;   // a scalar's quote (" for a block too), or the [ of a list that is written so
  std::vector<YamlNode> items;
  std::vector<Entry> entries;  // in the file's order, duplicates included

  // The value of a key such as "a.b" below this node; null: there is none.
  const YamlNode* find(const std::string& key) const;
};

struct YamlNode::Entry {
  std::string key;
  int line = 1;
  YamlNode value;
};

// An empty document is kNull. Errors are kInvalid and begin with "FILE:LINE: ".
// `source_lines` has the number to be given for each line of `text`, where that is not the file as it was written.
Result<YamlNode> parse_yaml(const std::string& text, const std::string& file_name,
                            const std::vector<int>& source_lines = {});

// What a word would be that is appended to the beginning of a document.
struct YamlPlace {
  enum class Kind {
    kText,          // a part of a comment or of a scalar that has begun; also behind a syntax error
    kSingleQuoted,  // a part of such a scalar
    kDoubleQuoted,
    kLineStart,  // the first word of a line, or the first behind "- "; outside of brackets
    kValue,      // the first word behind "key: "
    kListItem,   // the first word of an item between [ and ]
    kMapKey,     // the first word of a key between { and }
  };
  Kind kind = Kind::kText;
  bool in_brackets = false;
  int key_line = 0;  // from 1, of the key whose value the word would begin; 0: of none

  bool begins_node() const { return kind != Kind::kText && kind != Kind::kSingleQuoted && kind != Kind::kDoubleQuoted; }
};
YamlPlace yaml_place_after(const std::string& beginning);

// A document that is read as `root` again.
std::string yaml_text(const YamlNode& root);

}  // namespace litefs
