#include "sqlite/whole_database.h"

#include <string>

namespace litefs {

Status check_whole(const DatabaseHeader& header, uint64_t file_bytes) {
  if (header.size_pages == 0 || header.change_counter != header.version_valid_for) {
    return Error(ErrorCode::kInvalid, "its header does not say how many pages it has");
  }
  const uint64_t whole_bytes = static_cast<uint64_t>(header.size_pages) * header.page_size;
  if (file_bytes >= whole_bytes) return {};
  return Error(ErrorCode::kInvalid,
               "only " + std::to_string(file_bytes) + " of its " + std::to_string(whole_bytes) + " bytes are there");
}

}  // namespace litefs
