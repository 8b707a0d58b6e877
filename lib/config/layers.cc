#include "config/layers.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "config/former_keys.h"
#include "config/key_table.h"

namespace litefs {
namespace {

// `entry` has a whole key. The leaves are those that hold no keys, with their whole keys.
void collect_leaves(const YamlNode::Entry& entry, std::vector<YamlNode::Entry>& leaves) {
  if (!is_section_key(entry.key) || entry.value.kind == YamlNode::Kind::kScalar ||
      entry.value.kind == YamlNode::Kind::kList) {
    return leaves.push_back(entry);
  }
  for (const YamlNode::Entry& inner : entry.value.entries)
    collect_leaves({entry.key + "." + inner.key, inner.line, inner.value}, leaves);
}

// A file may write "data: {dir: x}" or "data.dir: x".
void erase_key(YamlNode& map, const std::string& key) {
  std::erase_if(map.entries,
                [&](const YamlNode::Entry& entry) { return entry.key == key || entry.key.starts_with(key + "."); });
  for (YamlNode::Entry& entry : map.entries) {
    if (key.starts_with(entry.key + ".")) erase_key(entry.value, key.substr(entry.key.size() + 1));
  }
}

void insert_leaf(YamlNode& root, const YamlNode::Entry& leaf) {
  YamlNode* map = &root;
  size_t begin = 0;
  for (;;) {
    if (map->kind == YamlNode::Kind::kNull) map->kind = YamlNode::Kind::kMap;
    const size_t dot = leaf.key.find('.', begin);
    if (dot == std::string::npos || !is_section_key(leaf.key.substr(0, dot))) break;
    const std::string word = leaf.key.substr(begin, dot - begin);
    const auto found = std::ranges::find(map->entries, word, &YamlNode::Entry::key);
    map = found != map->entries.end() ? &found->value
                                      : &map->entries.emplace_back(YamlNode::Entry{word, leaf.line, {}}).value;
    begin = dot + 1;
  }
  map->entries.push_back({leaf.key.substr(begin), leaf.line, leaf.value});
}

void set_lines(YamlNode& node, int line) {
  node.line = line;
  for (YamlNode& item : node.items) set_lines(item, line);
  for (YamlNode::Entry& entry : node.entries) {
    entry.line = line;
    set_lines(entry.value, line);
  }
}

}  // namespace

bool is_section_key(const std::string& key) {
  const std::string prefix = key + ".";
  return std::ranges::any_of(kFormerKeys, [&](const FormerKey& former) { return former.name.starts_with(prefix); }) ||
         std::ranges::any_of(key_references(), [&](const KeyReference& known) {
           return std::string_view(known.name).starts_with(prefix);
         });
}

void lay_over(YamlNode& root, const YamlNode& top) {
  std::vector<YamlNode::Entry> leaves;
  for (const YamlNode::Entry& entry : top.entries) collect_leaves(entry, leaves);
  // A key that `top` has twice stays twice, for the reader to refuse.
  for (const YamlNode::Entry& leaf : leaves) erase_key(root, leaf.key);
  for (const YamlNode::Entry& leaf : leaves) insert_leaf(root, leaf);
}

void ConfigLayers::apply_settings(YamlNode& root) const {
  int line = lines_before(texts.size());
  for (const Setting& setting : settings) {
    YamlNode top;
    top.entries.push_back({setting.key, 0, setting.value.value_or(YamlNode())});
    set_lines(top, ++line);
    const bool is_known = is_section_key(setting.key) || find_key(setting.key);
    setting.value || !is_known ? lay_over(root, top) : erase_key(root, setting.key);
  }
}

std::string ConfigLayers::text_of(ConfigFinding finding) const {
  if (finding.line == 0) return finding.text(texts.empty() ? "options" : texts[0].name);
  const auto part = static_cast<size_t>(finding.line / kLinesEach);
  finding.line %= kLinesEach;
  if (part < texts.size()) return finding.text(texts[part].name);
  const auto place = static_cast<size_t>(std::exchange(finding.line, 0) - 1);
  return finding.text(place < settings.size() ? settings[place].name : "options");
}

}  // namespace litefs
