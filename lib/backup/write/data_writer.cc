#include "backup/write/data_writer.h"

#include "backup/format/index_codec.h"

namespace litefs {
namespace {

// With the largest piece, a range of 16 MB, an object stays under 32 MB.
constexpr size_t kDataObjectBytes = 12u << 20;

}  // namespace

Result<PieceRef> DataWriter::add(ByteView content, Compression level) {
  if (object_.size() >= kDataObjectBytes) TRY(store());
  if (object_.empty()) id_ = run_.new_data_id();
  return codec_.append(id_, object_, content, level, run_.environment().random);
}

Status DataWriter::store() {
  TRY(run_.fetcher().store().put(id_.key(), object_, ObjectStore::Put::kReplace));
  stored_.push_back({id_, object_.size()});
  object_.clear();
  return {};
}

Result<std::vector<ObjectBytes>> DataWriter::flush() {
  if (!object_.empty()) TRY(store());
  object_ = Bytes();
  return std::exchange(stored_, {});
}

Status DataWriter::add_table(const std::vector<StoredRange>& ranges, BackupSnapshot& snapshot) {
  snapshot.table = TRY(add(encode_range_table(ranges), Compression::kUsual));
  std::map<ObjectId, uint64_t> used{{snapshot.table.object, snapshot.table.size_bytes}};
  for (const StoredRange& range : ranges) used[range.piece.object] += range.piece.size_bytes;
  snapshot.objects.clear();
  for (const auto& [object, bytes] : used) snapshot.objects.push_back({object, bytes});
  return {};
}

}  // namespace litefs
