#include "backup/format/piece_codec.h"

#include <zstd.h>

#include <algorithm>

#include "changelog/page_codec.h"
#include "tls/cipher.h"

namespace litefs {
namespace {

constexpr uint32_t kTrailerMagic = 0x3142464c;  // "LFB1"

Error bad_piece(const PieceRef& piece, const char* why) {
  return {ErrorCode::kCorrupt, "the piece at byte " + std::to_string(piece.offset_bytes) + " " + why};
}

Digest object_key(const Digest& data_key, ObjectId id) { return hmac_sha256(data_key, as_bytes(id.key())); }

}  // namespace

struct PieceCodec::Contexts {
  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> compressor{nullptr, ZSTD_freeCCtx};
  std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> decompressor{ZSTD_createDCtx(), ZSTD_freeDCtx};
};

PieceCodec::PieceCodec(const BackupFormat& format) : format_(format), contexts_(std::make_unique<Contexts>()) {}

PieceCodec::~PieceCodec() = default;

Result<PieceRef> PieceCodec::append(ObjectId id, Bytes& object, ByteView content, Compression level, Random& random) {
  if (content.size() > kContentBytesMax) return Error(ErrorCode::kNoSpace, id.key() + " would hold over 1 GB");
  if (!contexts_->compressor) contexts_->compressor.reset(ZSTD_createCCtx());
  const size_t offset = object.size();
  object.resize(offset + ZSTD_compressBound(content.size()));
  const size_t size = ZSTD_compressCCtx(contexts_->compressor.get(), &object[offset], object.size() - offset,
                                        content.data(), content.size(), static_cast<int>(level));
  if (ZSTD_isError(size)) return Error(ErrorCode::kIo, "compressing for " + id.key() + ": " + ZSTD_getErrorName(size));
  object.resize(offset + size);
  if (format_.data_key) {
    const Bytes sealed =
        encrypt(object_key(*format_.data_key, id), std::to_string(offset), ByteView(object).subspan(offset), random);
    object.resize(offset);
    object.insert(object.end(), sealed.begin(), sealed.end());
  }
  const ByteView stored = ByteView(object).subspan(offset);
  const PieceRef piece{id, static_cast<uint32_t>(offset), static_cast<uint32_t>(stored.size()),
                       page_hash(0, stored).value};
  if (!open(piece, stored, reopened_).ok() ||
      !std::equal(content.begin(), content.end(), reopened_.begin(), reopened_.end())) {
    return Error(ErrorCode::kIo,
                 "a piece of " + id.key() + " does not decode to its content; check this machine's memory");
  }
  return piece;
}

bool PieceCodec::is_intact(const PieceRef& piece, ByteView stored) {
  return stored.size() == piece.size_bytes && page_hash(0, stored).value == piece.hash;
}

Status PieceCodec::open(const PieceRef& piece, ByteView stored, Bytes& content) {
  if (!is_intact(piece, stored)) return bad_piece(piece, "does not have its checksum");
  std::optional<Bytes> plain;
  if (format_.data_key) {
    plain = decrypt(object_key(*format_.data_key, piece.object), std::to_string(piece.offset_bytes), stored);
    if (!plain) return bad_piece(piece, "cannot be decrypted");
    stored = *plain;
  }
  // zstd's two error values are above the limit, and it expands a byte to less than this many.
  constexpr uint64_t kExpansionMax = 1 << 16;
  const uint64_t size = ZSTD_getFrameContentSize(stored.data(), stored.size());
  if (size > std::min<uint64_t>(kContentBytesMax, stored.size() * kExpansionMax)) {
    return bad_piece(piece, "has no valid size");
  }
  content.resize(size);
  if (ZSTD_decompressDCtx(contexts_->decompressor.get(), content.data(), size, stored.data(), stored.size()) != size) {
    return bad_piece(piece, "cannot be decompressed");
  }
  return {};
}

Result<PieceRef> PieceCodec::append_index(ObjectId id, Bytes& object, ByteView content, Random& random) {
  const PieceRef index = TRY(append(id, object, content, Compression::kUsual, random));
  ByteWriter out(object);
  out.le32(index.size_bytes);
  out.le64(index.hash);
  out.le32(kTrailerMagic);
  return index;
}

Result<PieceRef> PieceCodec::find_index(const ObjectBytes& object, ByteView tail) {
  Error damaged(ErrorCode::kCorrupt, "it does not end with an index");
  if (tail.size() < kTrailerBytes || object.bytes < kTrailerBytes || object.bytes > UINT32_MAX) return damaged;
  const uint8_t* const trailer = tail.last(kTrailerBytes).data();
  const uint32_t size = load_le32(trailer);
  if (load_le32(trailer + 12) != kTrailerMagic || size == 0 || size > object.bytes - kTrailerBytes) return damaged;
  return PieceRef{object.object, static_cast<uint32_t>(object.bytes - kTrailerBytes - size), size,
                  load_le64(trailer + 4)};
}

}  // namespace litefs
