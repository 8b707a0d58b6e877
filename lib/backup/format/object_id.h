// The names of a backup's objects, and references to pieces of them (docs/internals/backup.md section 2).
// Thread rule: plain values.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

namespace litefs {

// One node's time as the uploader. The upper half counts the runs of a backup, and the lower half is random. 0 stands
// for the time before the first run.
using RunId = uint64_t;

enum class ObjectKind : uint8_t { kCatalog, kPack, kData };

inline constexpr const char* kFormatKey = "format";
inline constexpr const char* kFormatCopyKey = "format-copy";
inline constexpr const char* kCatalogFolder = "catalog/";
inline constexpr const char* kPackFolder = "log/";
inline constexpr const char* kDataFolder = "data/";

struct ObjectId {
  RunId run = 0;
  uint64_t serial = 0;  // four times its number among the run's objects of its kind, plus the kind

  static ObjectId of(ObjectKind kind, RunId run, uint64_t number) {
    return {run, number << 2 | static_cast<uint64_t>(kind)};
  }
  // Nothing: no object of a backup has this key.
  static std::optional<ObjectId> parse(const std::string& key);

  ObjectKind kind() const { return static_cast<ObjectKind>(serial & 3); }
  uint64_t number() const { return serial >> 2; }
  // The keys of catalogs sort the newest first.
  std::string key() const;

  auto operator<=>(const ObjectId&) const = default;
};

// The folder of a run's packs.
std::string pack_folder(RunId run);

// A piece is compressed, and encrypted, by itself.
struct PieceRef {
  ObjectId object;
  uint32_t offset_bytes = 0;
  uint32_t size_bytes = 0;
  uint64_t hash = 0;  // XXH3-64 of the stored bytes

  uint64_t end_bytes() const { return uint64_t{offset_bytes} + size_bytes; }
  auto operator<=>(const PieceRef&) const = default;
};

// An object, with its size or with as much of it as something uses.
struct ObjectBytes {
  ObjectId object;
  uint64_t bytes = 0;
};

}  // namespace litefs
