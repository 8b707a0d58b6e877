#include "backup/read/piece_fetcher.h"

#include <algorithm>

#include "backup/format/index_codec.h"

namespace litefs {
namespace {

// The first request for an index takes this much. That is all of most packs.
constexpr uint64_t kTailBytes = 128u << 10;
// To skip fewer bytes between two pieces is not worth a request.
constexpr uint64_t kBridgedBytesMax = 64u << 10;

ByteView part_of(ByteView bytes, uint64_t offset, uint64_t size) {
  return offset > bytes.size() ? ByteView() : bytes.subspan(offset, std::min<uint64_t>(size, bytes.size() - offset));
}

}  // namespace

Result<Bytes> PieceFetcher::fetch(const PieceRef& piece) {
  Bytes content;
  TRY(fetch(piece, content));
  return content;
}

Status PieceFetcher::fetch(const PieceRef& piece, Bytes& content) {
  return open(piece, TRY(get_range(piece.object, {piece.offset_bytes, piece.size_bytes})), content);
}

Status PieceFetcher::fetch_all(std::span<const PieceRef> pieces, const std::function<Status(size_t, Bytes&)>& take) {
  Bytes content;
  for (size_t begin = 0, end = 0; begin < pieces.size(); begin = end) {
    const PieceRef& first = pieces[begin];
    for (end = begin + 1; end < pieces.size() && pieces[end].object == first.object; ++end) {
      const uint64_t before = pieces[end - 1].end_bytes();
      if (pieces[end].offset_bytes < before || pieces[end].offset_bytes > before + kBridgedBytesMax) break;
    }
    const Bytes stored =
        TRY(get_range(first.object, {first.offset_bytes, pieces[end - 1].end_bytes() - first.offset_bytes}));
    for (size_t index = begin; index < end; ++index) {
      const PieceRef& piece = pieces[index];
      TRY(open(piece, part_of(stored, piece.offset_bytes - first.offset_bytes, piece.size_bytes), content));
      TRY(take(index, content));
    }
  }
  return {};
}

Result<std::vector<StoredRange>> PieceFetcher::fetch_table(const BackupSnapshot& snapshot) {
  Result<std::vector<StoredRange>> table = decode_range_table(TRY(fetch(snapshot.table)));
  if (!table.ok()) return damaged(snapshot.table.object, table.error());
  return table;
}

Result<PieceFetcher::Index> PieceFetcher::fetch_index(const ObjectBytes& object) {
  Tail tail{object.bytes - std::min(object.bytes, kTailBytes), {}};
  tail.bytes = TRY(get_range(object.object, {tail.offset_bytes, object.bytes - tail.offset_bytes}));
  const Result<PieceRef> found = PieceCodec::find_index(object, tail.bytes);
  if (!found.ok()) return damaged(object.object, found.error());
  const PieceRef& piece = found.value();
  Index index{piece.hash, {}};
  if (piece.offset_bytes < tail.offset_bytes) {
    index.content = TRY(fetch(piece));
    return index;
  }
  TRY(open(piece, part_of(tail.bytes, piece.offset_bytes - tail.offset_bytes, piece.size_bytes), index.content));
  MutexLock lock(mutex_);
  if (object.object.kind() == ObjectKind::kPack && tail.bytes.size() <= tail_room_bytes_) {
    tail_room_bytes_ -= tail.bytes.size();
    tails_[object.object] = std::move(tail);
  }
  return index;
}

Result<Bytes> PieceFetcher::fetch_object(ObjectId object) { return with_name(object, store_.get(object.key())); }

void PieceFetcher::keep_packs(size_t bytes_max) {
  MutexLock lock(mutex_);
  tails_.clear();
  tail_room_bytes_ = bytes_max;
}

Error PieceFetcher::damaged(ObjectId object, const Error& why) {
  MutexLock lock(mutex_);
  faulty_ = object;
  return {ErrorCode::kCorrupt,
          url_of(object) + " is damaged, or is not the object that was stored there: " + why.message()};
}

std::optional<ObjectId> PieceFetcher::take_faulty() {
  MutexLock lock(mutex_);
  return std::exchange(faulty_, std::nullopt);
}

Result<Bytes> PieceFetcher::get_range(ObjectId object, ObjectStore::Range range) {
  if (range.size_bytes == 0) return Bytes();
  {
    MutexLock lock(mutex_);
    const auto kept = tails_.find(object);
    if (kept != tails_.end() && kept->second.offset_bytes <= range.offset_bytes) {
      const ByteView part =
          part_of(kept->second.bytes, range.offset_bytes - kept->second.offset_bytes, range.size_bytes);
      return Bytes(part.begin(), part.end());
    }
  }
  return with_name(object, store_.get_range(object.key(), range));
}

Result<Bytes> PieceFetcher::with_name(ObjectId object, Result<Bytes> answer) {
  if (answer.ok() || answer.error().code() != ErrorCode::kNotFound) return answer;
  MutexLock lock(mutex_);
  faulty_ = object;
  return Error(ErrorCode::kNotFound, url_of(object) + " is missing");
}

std::unique_ptr<PieceCodec> PieceFetcher::take_codec() {
  MutexLock lock(mutex_);
  if (codecs_.empty()) return std::make_unique<PieceCodec>(format_);
  std::unique_ptr<PieceCodec> codec = std::move(codecs_.back());
  codecs_.pop_back();
  return codec;
}

Status PieceFetcher::open(const PieceRef& piece, ByteView stored, Bytes& content) {
  std::unique_ptr<PieceCodec> codec = take_codec();
  const Status opened = codec->open(piece, stored, content);
  if (!opened.ok()) return damaged(piece.object, opened.error());
  MutexLock lock(mutex_);
  codecs_.push_back(std::move(codec));
  return {};
}

}  // namespace litefs
