#include "backup/store/aws_text.h"

#include <array>
#include <cstdint>

#include "base/text.h"

namespace litefs {
namespace {

std::string utf8_of(uint32_t point) {
  if (point < 0x80) return {static_cast<char>(point)};
  const int following = point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
  std::string text{static_cast<char>((0xff80U >> following) | (point >> (6 * following)))};
  for (int i = following - 1; i >= 0; --i) text += static_cast<char>(0x80 | ((point >> (6 * i)) & 0x3f));
  return text;
}

// What "&name;" stands for. Empty: it is no entity.
std::string entity_text(std::string_view name) {
  constexpr std::array<std::pair<std::string_view, char>, 5> kNamed = {
      {{"amp", '&'}, {"lt", '<'}, {"gt", '>'}, {"quot", '"'}, {"apos", '\''}}};
  for (const auto& [known, sign] : kNamed) {
    if (name == known) return {sign};
  }
  if (!name.starts_with('#')) return "";
  const bool is_hex = name.starts_with("#x");
  name.remove_prefix(is_hex ? 2 : 1);
  uint32_t point = 0;
  return read_number(name, is_hex ? 16 : 10, point) && point != 0 && point <= 0x10ffff ? utf8_of(point) : "";
}

}  // namespace

std::vector<std::string_view> xml_elements(std::string_view xml, std::string_view name) {
  const std::string opening = "<" + std::string(name), closing = "</" + std::string(name) + ">";
  std::vector<std::string_view> found;
  for (size_t at = 0; (at = xml.find(opening, at)) != xml.npos;) {
    at += opening.size();
    if (xml.find_first_of("> \t\r\n", at) != at) continue;
    const size_t tag_end = xml.find('>', at);
    if (tag_end == xml.npos) break;
    at = tag_end + 1;
    if (xml[tag_end - 1] == '/') continue;
    const size_t end = xml.find(closing, at);
    if (end == xml.npos) break;
    found.push_back(xml.substr(at, end - at));
    at = end;
  }
  return found;
}

std::string xml_text(std::string_view xml, std::string_view name) {
  constexpr size_t kEntityBytesMax = 12;
  const std::vector<std::string_view> found = xml_elements(xml, name);
  std::string text;
  for (std::string_view rest = found.empty() ? "" : found[0]; !rest.empty();) {
    const size_t end = rest[0] == '&' ? rest.substr(0, kEntityBytesMax).find(';') : rest.npos;
    const std::string meant = end == rest.npos ? "" : entity_text(rest.substr(1, end - 1));
    text += meant.empty() ? rest.substr(0, 1) : meant;
    rest.remove_prefix(meant.empty() ? 1 : end + 1);
  }
  return text;
}

std::string quotable(std::string_view text) {
  constexpr size_t kQuotedBytesMax = 300;
  std::string quoted(text.substr(0, kQuotedBytesMax));
  for (char& c : quoted) c = c >= ' ' && c <= '~' ? c : '?';
  return quoted;
}

std::string quotable_line(std::string_view text) { return quotable(text.substr(0, text.find_first_of("\r\n"))); }

bool is_among(const std::string& code, std::initializer_list<const char*> codes) {
  return std::find(codes.begin(), codes.end(), code) != codes.end();
}

}  // namespace litefs
