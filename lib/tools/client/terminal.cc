#include "tools/client/terminal.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <sstream>

#include "base/utf8.h"

namespace litefs {
namespace {

constexpr const char *kBold = "\033[1m", *kRed = "\033[31m", *kGreen = "\033[32m", *kYellow = "\033[33m";
constexpr const char* kPlain = "\033[0m";
constexpr std::pair<const char*, const char*> kCellColours[] = {
    {"ready", kGreen},         {"ok", kGreen},       {"in sync", kGreen},  {"holds the lease", kGreen},
    {"opening", kYellow},      {"loading", kYellow}, {"warning", kYellow}, {"after a gap", kYellow},
    {"not seen yet", kYellow}, {"fenced", kRed},     {"stopped", kRed},    {"problem", kRed},
    {"deleted", kRed}};

std::string coloured_cell(const std::string& cell) {
  for (const auto& [word, colour] : kCellColours) {
    if (cell == word) return colour + cell + kPlain;
  }
  return cell;
}

std::string coloured_line(const std::string& line) {
  const auto fits_heading = [](char c) { return c == ' ' || (c >= 'A' && c <= 'Z'); };
  if (!line.empty() && std::all_of(line.begin(), line.end(), fits_heading)) return kBold + line + kPlain;
  std::string out;
  for (size_t at = 0; at < line.size();) {
    const size_t end = std::min(line.find("  ", at), line.size());
    const size_t next = std::min(line.find_first_not_of(' ', end), line.size());
    out += coloured_cell(line.substr(at, end - at)) + line.substr(end, next - end);
    at = next;
  }
  return out;
}

}  // namespace

bool takes_colour(int fd) {
  const char* refusal = std::getenv("NO_COLOR");
  const char* kind = std::getenv("TERM");
  return isatty(fd) == 1 && !(refusal && *refusal) && !(kind && std::string_view(kind) == "dumb");
}

std::string with_colour(const std::string& text) {
  std::istringstream lines(text);
  std::string out;
  for (std::string line; std::getline(lines, line);) out += coloured_line(line) + "\n";
  return out;
}

std::streamsize EscapingStream::xsputn(const char* text, std::streamsize size) {
  return target_ << escape_for_terminal({text, static_cast<size_t>(size)}) ? size : 0;
}

int EscapingStream::overflow(int c) {
  const char byte = static_cast<char>(c);
  return c == EOF || xsputn(&byte, 1) == 1 ? 0 : EOF;
}

}  // namespace litefs
