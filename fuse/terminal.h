// Colour for terminals. Thread rule: any thread.
#pragma once

#include <string>

namespace litefs {

// Whether the descriptor is a terminal, and neither NO_COLOR nor TERM=dumb asks for plain text.
bool takes_colour(int fd);

// Makes the headings of tables (node/text_table.h) bold, and colours the cells that name a state. It works on finished
// text, as some of that comes from the node, which knows nothing of the terminal.
std::string with_colour(const std::string& text);

}  // namespace litefs
