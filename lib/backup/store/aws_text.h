// The texts in the answers of AWS and the other stores: as much XML as they need. Thread rule: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace litefs {

// What stands between <name> and </name>, for each such element at any depth. They must not be nested in each other.
std::vector<std::string_view> xml_elements(std::string_view xml, std::string_view name);
// The first one's text, with its entities replaced. Empty if there is none.
std::string xml_text(std::string_view xml, std::string_view name);

// A server's words for a message: short, and in printable ASCII.
std::string quotable(std::string_view text);
// Likewise, of the first line. Azure's further lines have only the request's id and time.
std::string quotable_line(std::string_view text);

bool is_among(const std::string& code, std::initializer_list<const char*> codes);

}  // namespace litefs
