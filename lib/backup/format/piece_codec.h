// Makes pieces and objects, and opens them (docs/internals/backup.md section 2). Each piece is opened again as it is
// made, so what is uploaded is known to decode.
//
// Thread rule: each object belongs to one thread at a time.
#pragma once

#include <memory>

#include "backup/format/format_object.h"
#include "backup/format/object_id.h"

namespace litefs {

// zstd's levels.
enum class Compression { kFast = 1, kUsual = 3, kSmall = 6 };

class PieceCodec {
 public:
  // Of a piece's content, and of an index's.
  static constexpr size_t kContentBytesMax = size_t{1} << 30;

  // `format` outlives the codec.
  explicit PieceCodec(const BackupFormat& format);
  ~PieceCodec();
  PieceCodec(const PieceCodec&) = delete;
  PieceCodec& operator=(const PieceCodec&) = delete;

  // Appends a piece to `object`, which holds the bytes of `id` so far.
  Result<PieceRef> append(ObjectId id, Bytes& object, ByteView content, Compression level, Random& random);
  // kCorrupt: `stored` is not the piece. The message does not name the object.
  Status open(const PieceRef& piece, ByteView stored, Bytes& content);

  // Ends a pack or a catalog with its index and the trailer.
  Result<PieceRef> append_index(ObjectId id, Bytes& object, ByteView content, Random& random);
  // Where the index is, by at least the last kTrailerBytes of an object of this size.
  static constexpr size_t kTrailerBytes = 16;
  static Result<PieceRef> find_index(const ObjectBytes& object, ByteView tail);

  static bool is_intact(const PieceRef& piece, ByteView stored);

 private:
  struct Contexts;

  const BackupFormat& format_;
  const std::unique_ptr<Contexts> contexts_;
  Bytes reopened_;
};

}  // namespace litefs
