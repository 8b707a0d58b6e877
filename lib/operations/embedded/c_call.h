// What the functions of litefs/operations.h share. Thread rule: any thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "litefs/operations.h"
#include "operations/embedded/library_context.h"

namespace litefs {

// Runs `work` once the node answers, and makes a result and a message of its error.
int run_c_operation(litefs_node* node, const litefs_control* control,
                    const std::function<Status(LibraryContext&)>& work);

Status check_given(bool is_given, const std::string& argument);

// No structure has grown yet. One that does must accept its former size here.
template <class Struct>
Status check_sized(const Struct* given, const std::string& argument) {
  TRY(check_given(given != nullptr, argument));
  if (given->size >= sizeof(Struct)) return {};
  return Error(ErrorCode::kInvalid, argument + ".size is " + std::to_string(given->size) + "; begin with its _INIT");
}

// A structure that is handed out: empty, but for its size.
template <class Struct>
Struct sized_result() {
  Struct out{};
  out.size = sizeof out;
  return out;
}

// A walk ends only at an error. This tells the one that a callback has asked for from the others.
class ListEnd {
 public:
  Status after(int callback_result) {
    is_asked_for_ = callback_result != 0;
    return is_asked_for_ ? Error(ErrorCode::kCancelled, "the list is ended") : Status();
  }
  Status result(const Status& walked) const { return is_asked_for_ ? Status() : walked; }

 private:
  bool is_asked_for_ = false;
};

// SQLite's codes of the types.
enum CellType : int { kIntegerCell = 1, kRealCell, kTextCell, kBlobCell, kNullCell };

Result<std::string> required_database(const char* name);
// Empty for NULL. An empty name is an error, lest it stand for all databases.
Result<std::string> database_or_all(const char* name);
// The absolute path.
Result<std::string> required_path(const char* path, const std::string& argument);
// Of an array that ends with NULL, or is NULL.
std::vector<std::string> strings_of(const char* const* array);

litefs_position c_position(const Position& position);
// Of TXID/CHECKSUM; all 0 for any other text.
litefs_position c_position(const std::string& text);

}  // namespace litefs
