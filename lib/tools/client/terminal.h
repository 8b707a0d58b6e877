// Colour for terminals, and what must not reach them. Thread rule: any thread; an EscapingStream on one.
#pragma once

#include <ostream>
#include <streambuf>
#include <string>

namespace litefs {

// Whether the descriptor is a terminal, and neither NO_COLOR nor TERM=dumb asks for plain text.
bool takes_colour(int fd);

// Makes the headings of tables (base/text_table.h) bold, and colours the cells that name a state. It works on finished
// text, as some of that comes from the node, which knows nothing of the terminal.
std::string with_colour(const std::string& text);

// Passes text on to `target` as escape_for_terminal() (base/utf8.h) writes it, so that no command can forget to. Each
// write must hold whole characters.
class EscapingStream final : private std::streambuf, public std::ostream {
 public:
  explicit EscapingStream(std::ostream& target) : std::ostream(this), target_(target) {}

 private:
  std::streamsize xsputn(const char* text, std::streamsize size) override;
  int overflow(int c) override;
  int sync() override { return target_.flush() ? 0 : -1; }

  std::ostream& target_;
};

}  // namespace litefs
