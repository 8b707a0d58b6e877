// The object `format`: what a backup is, and its data key wrapped under each of the user's keys
// (docs/internals/backup.md section 2). Thread rule: plain values.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "env/clock.h"
#include "tls/crypto.h"

namespace litefs {

struct BackupFormat {
  uint64_t id = 0;
  uint64_t cluster = 0;
  std::vector<Bytes> wrapped_keys;  // empty: objects are not encrypted
  std::optional<Digest> data_key;   // is not stored

  static BackupFormat create(uint64_t cluster, const std::vector<std::string>& keys, Random& random);
  // kCorrupt. kUnsupported: it is of a later release. kInvalid: `keys` do not fit. `where` names the object.
  static Result<BackupFormat> decode(ByteView bytes, const std::vector<std::string>& keys, const std::string& where);
  std::string encode() const;
  // Wraps the data key under those of `keys` that do not open it yet. Answers whether there were any.
  bool add_keys(const std::vector<std::string>& keys, Random& random);
};

}  // namespace litefs
