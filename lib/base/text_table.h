// Tables for a terminal. Thread rule: plain values.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "base/utf8.h"

namespace litefs {

// Columns as wide as their widest cell, two spaces apart; the first row is the heading.
class Table {
 public:
  explicit Table(std::vector<std::string> heading) { row(std::move(heading)); }

  void row(std::vector<std::string> cells) {
    if (widths_.size() < cells.size()) widths_.resize(cells.size());
    for (size_t i = 0; i < cells.size(); ++i) widths_[i] = std::max(widths_[i], columns(cells[i]));
    rows_.push_back(std::move(cells));
  }

  std::string text() const {
    std::string out;
    for (const std::vector<std::string>& cells : rows_) {
      std::string line;
      for (size_t i = 0; i < cells.size(); ++i) {
        line += cells[i];
        line.append(widths_[i] - columns(cells[i]) + 2, ' ');
      }
      while (!line.empty() && line.back() == ' ') line.pop_back();
      out += line + "\n";
    }
    return out;
  }

 private:
  // Characters, taking each to be one column wide.
  static size_t columns(const std::string& cell) {
    return static_cast<size_t>(std::count_if(cell.begin(), cell.end(), [](char c) { return (c & 0xc0) != 0x80; }));
  }

  std::vector<size_t> widths_;
  std::vector<std::vector<std::string>> rows_;
};

// Names come from users and peers: no control character of theirs reaches a terminal.
inline std::string printable(const std::string& text) {
  std::string out = escape_for_terminal(text);
  for (char& c : out) {
    if (static_cast<unsigned char>(c) < ' ' || c == 127) c = '?';
  }
  return out;
}

}  // namespace litefs
