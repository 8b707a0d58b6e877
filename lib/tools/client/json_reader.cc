#include "tools/client/json_reader.h"

#include <sqlite3.h>

#include <cstdlib>

#include "base/utf8.h"

namespace litefs {
namespace {

// Gives a string the bytes back that JsonWriter has escaped.
std::string with_raw_bytes(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    if (begins_with_escaped_byte(text, kReplacementCharacter)) {
      text.remove_prefix(kReplacementCharacter.size());
      out += static_cast<char>(std::stoi(std::string(text.substr(0, 2)), nullptr, 16));
      text.remove_prefix(2);
    } else {
      out += text[0];
      text.remove_prefix(1);
    }
  }
  return out;
}

}  // namespace

std::string JsonMembers::operator[](std::string_view key) const {
  for (const auto& [name, text] : all) {
    if (name == key) return text;
  }
  return "";
}

uint64_t JsonMembers::number(std::string_view key) const { return std::strtoull((*this)[key].c_str(), nullptr, 10); }

JsonReader::~JsonReader() { sqlite3_finalize(each_); }

Result<JsonMembers> JsonReader::read(const std::string& json) {
  JsonMembers members;
  if (json.empty()) return members;
  if (!each_) {
    connection_ = TRY(SqliteConnection::open(":memory:", SqliteConnection::Mode::kReadOnly));
    const int code =
        sqlite3_prepare_v2(connection_->handle(), "SELECT key, value, type FROM json_each(?)", -1, &each_, nullptr);
    if (code != SQLITE_OK) return connection_->error(code);
  }
  const auto column = [this](int index) {
    const unsigned char* text = sqlite3_column_text(each_, index);
    return text ? reinterpret_cast<const char*>(text) : "";
  };
  sqlite3_bind_text64(each_, 1, json.data(), json.size(), SQLITE_STATIC, SQLITE_UTF8);
  while (sqlite3_step(each_) == SQLITE_ROW) {
    const bool is_string = std::string_view(column(2)) == "text";
    members.all.emplace_back(column(0), is_string ? with_raw_bytes(column(1)) : std::string(column(1)));
  }
  if (sqlite3_reset(each_) == SQLITE_OK) return members;
  return Error(ErrorCode::kCorrupt, "the answer is no JSON: is that the port of a node (http.addr)?");
}

Result<std::vector<JsonMembers>> JsonReader::read_items(const std::string& json) {
  const JsonMembers array = TRY(read(json));
  std::vector<JsonMembers> items;
  for (const auto& item : array.all) items.push_back(TRY(read(item.second)));
  return items;
}

}  // namespace litefs
