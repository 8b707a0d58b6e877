#include "backup/format/object_id.h"

#include "base/types.h"

namespace litefs {

std::string pack_folder(RunId run) { return kPackFolder + hex16(run) + "/"; }

std::string ObjectId::key() const {
  if (kind() == ObjectKind::kCatalog) return kCatalogFolder + hex16(~run) + "-" + hex16(~number());
  return (kind() == ObjectKind::kPack ? pack_folder(run) : kDataFolder + hex16(run) + "/") + hex16(number());
}

std::optional<ObjectId> ObjectId::parse(const std::string& key) {
  constexpr size_t kDigits = 16;
  if (key.size() <= 2 * kDigits) return std::nullopt;
  const Result<uint64_t> run = parse_hex16(key.substr(key.size() - 2 * kDigits - 1, kDigits));
  const Result<uint64_t> number = parse_hex16(key.substr(key.size() - kDigits));
  if (!run.ok() || !number.ok()) return std::nullopt;
  for (const ObjectId id :
       {of(ObjectKind::kPack, run.value(), number.value()), of(ObjectKind::kData, run.value(), number.value()),
        of(ObjectKind::kCatalog, ~run.value(), ~number.value())}) {
    if (id.key() == key) return id;
  }
  return std::nullopt;
}

}  // namespace litefs
