#include "node/authority/evidence.h"

#include <algorithm>

#include "changelog/page_codec.h"

namespace litefs {

Holdings holdings_of(const std::vector<wire::DatabaseHeld>& databases) {
  const auto has_history = [](const wire::DatabaseHeld& held) {
    return held.position.epoch != Epoch() || held.position == kUnknownPosition;
  };
  if (databases.empty()) return Holdings::kNothing;
  return std::ranges::any_of(databases, has_history) ? Holdings::kHistory : Holdings::kFiles;
}

Checksum digest_of(const std::vector<wire::DatabaseHeld>& databases) {
  Checksum digest;
  for (const wire::DatabaseHeld& held : databases) {
    digest ^= page_hash(0, as_bytes(held.name + "/" + hex16(held.position.checksum.value)));
  }
  return digest;
}

}  // namespace litefs
